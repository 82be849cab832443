package frontend

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

// deliveryID is the content of the headers message-id and ack.
type deliveryID struct {
	conn                 command.ConnID
	subscription, number uint64
}

func (id deliveryID) String() string {
	b := append(strconv.AppendUint(make([]byte, 0, 48), uint64(id.conn), 10), '-')
	b = append(strconv.AppendUint(b, id.subscription, 10), '-')
	return string(strconv.AppendUint(b, id.number, 10))
}

func parseDeliveryID(text string) (id deliveryID, ok bool) {
	var parts [3]uint64
	rest := text
	for i := range parts {
		var digits string
		digits, rest, _ = strings.Cut(rest, "-")
		parts[i], _ = strconv.ParseUint(digits, 10, 64) // a bad number fails the comparison below
	}
	id = deliveryID{command.ConnID(parts[0]), parts[1], parts[2]}
	return id, id.String() == text
}

// held is a delivery with its number in its subscription.
type held struct {
	delivery *gateway.Delivery
	number   uint64
}

// run lists deliveries of one subscription by rising number.
type run []held

// take removes the delivery with a number and returns it last, after all earlier ones if cumulative is set. It returns
// nil if the delivery is not there.
func (r *run) take(number uint64, cumulative bool) run {
	at, found := slices.BinarySearchFunc(*r, number, func(h held, n uint64) int { return cmp.Compare(h.number, n) })
	if !found {
		return nil
	}
	if cumulative || at == 0 {
		taken := slices.Clone((*r)[:at+1])
		clear((*r)[:at+1])
		*r = (*r)[at+1:]
		return taken
	}
	taken := run{(*r)[at]}
	*r = slices.Delete(*r, at, at+1)
	return taken
}

func (r run) deliveries() []*gateway.Delivery {
	list := make([]*gateway.Delivery, len(r))
	for i := range r {
		list[i] = r[i].delivery
	}
	return list
}

// outcomeOf returns what an ACK or NACK frame does with its messages.
func (t *subscriptions) outcomeOf(f *stomp.Frame) (command.Disposition, *gateway.Refusal) {
	outcome := gateway.Fail
	switch {
	case f.Command == "ACK":
		return gateway.Accept, nil
	case strings.EqualFold(f.Get("requeue"), "false"):
		outcome = command.Disposition{Outcome: command.Rejected, Reason: "a STOMP client sent NACK with requeue:false"}
	case f.Get(headerRetryAfter) != "":
		return t.retryAfter(f)
	}
	if t.c.extended {
		outcome = extendNack(outcome, f)
	}
	return outcome, nil
}

// headerRetryAfter, in a NACK, is the time in ms until the next attempt.
const headerRetryAfter = "oncemq-retry-after"

// retryAfter returns the outcome of a NACK with headerRetryAfter, which counts no failure.
func (t *subscriptions) retryAfter(f *stomp.Frame) (command.Disposition, *gateway.Refusal) {
	millis, err := stomp.Header{Name: headerRetryAfter, Value: f.Get(headerRetryAfter)}.Number(math.MaxInt64)
	if err != nil {
		return command.Disposition{}, invalid(err)
	}
	if no := t.c.gw.Require(command.RetryTimes, "the header "+headerRetryAfter); no != nil {
		return command.Disposition{}, no
	}
	text := strings.ToValidUTF8(gateway.CutReason(f.Get("oncemq-error")), "?")
	return command.Disposition{Outcome: command.Modified, Annotations: stomp.RetryAfter(millis, text)}, nil
}

func (t *subscriptions) onAck(r *request, f *stomp.Frame) *gateway.Refusal {
	text := f.Get("id", "message-id")
	id, ok := parseDeliveryID(text)
	if !ok {
		return refusal(command.CondInvalid, "%s needs the ack or message-id of a MESSAGE frame, in the header id or "+
			"message-id, not %.40q", f.Command, text)
	}
	tx, no := t.c.txs.of(f)
	if no != nil {
		return no
	}
	outcome, no := t.outcomeOf(f)
	if no != nil {
		return no
	}
	k, taken := t.take(id)
	switch {
	case k != nil && k.browses, taken == nil && tx == nil && outcome.Outcome == command.Modified:
		r.ok() // there is nothing to give back, as when a NACK follows an ABORT
	case k != nil && k.mode == ackAuto:
		return refusal(command.CondIllegalState, "the subscription %q has ack:auto, so its messages are consumed when "+
			"they are sent: subscribe with ack:client-individual", k.id)
	case taken == nil:
		return notHeld(id)
	case tx != nil:
		tx.settle(k, taken, outcome)
		r.ok()
	default:
		t.settling = append(t.settling, settlement{r, id, len(taken)})
		_ = k.gw.Settle(taken.deliveries(), outcome, false) // only large annotations can be refused
	}
	return nil
}

// take finds the subscription of a delivery, and removes the deliveries that an ACK of it covers. Either can be nil.
func (t *subscriptions) take(id deliveryID) (*subscription, run) {
	at, found := slices.BinarySearchFunc(t.all, id.subscription, func(k *subscription, n uint64) int {
		return cmp.Compare(k.number, n)
	})
	if !found || id.conn != t.c.gw.ID() {
		return nil, nil
	}
	k := t.all[at]
	if taken := k.held.take(id.number, k.mode == ackCumulative); taken != nil {
		if !k.pulls() { // whose credit comes from its requests
			k.gw.Flow(false)
		}
		return k, taken
	}
	return k, t.c.txs.takeCovered(k, id.number)
}

func notHeld(id deliveryID) *gateway.Refusal {
	return refusal(command.CondIllegalState, "the message %s is not this connection's to acknowledge: an earlier ACK or "+
		"NACK covered it, or it went back to its queue in an ABORT, an UNSUBSCRIBE, a time-out or a reconnect", id)
}

// settlement is an ACK or NACK outside a transaction, and the number of its deliveries that are not resolved yet.
type settlement struct {
	r    *request
	id   deliveryID
	left int
}

// Resolved is called in the order of the settlements.
func (k *subscription) Resolved(_ *gateway.Delivery, how gateway.Resolution) {
	t := k.t
	s := &t.settling[0]
	if how == gateway.Lost {
		s.r.finish(notHeld(s.id))
	}
	if s.left--; s.left == 0 {
		s.r.ok()
		t.settling[0], t.settling = settlement{}, t.settling[1:]
	}
}
