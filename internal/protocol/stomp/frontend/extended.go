package frontend

import (
	"cmp"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

// The extended mode serves OncemQ's npm package (docs/reference/stomp-extensions.md). Bodies are AMQP sections, so
// values keep their types, and the client asks for each message.

const (
	// headerClient, in CONNECT, selects the extended mode.
	headerClient = "oncemq-client"
	// headerCluster, in CONNECTED, has the number by which a relay claims an outbox.
	headerCluster = "oncemq-cluster"
	// headerNodes, in CONNECTED, lists where the client can go if its node fails.
	headerNodes = "oncemq-nodes"
	// addressNext is the destination of a SEND that asks for a subscription's next message.
	addressNext = "$oncemq.next"
	// condHeldBack is the condition for a SEND that has waited for as long as its header oncemq-wait allows.
	condHeldBack = "oncemq:held-back"
)

// extendHello reads the header oncemq-client, with which a connection replaces the client's previous one.
func extendHello(h *gateway.Hello, f *stomp.Frame) *gateway.Refusal {
	name, number, _ := strings.Cut(f.Get(headerClient), "/")
	nonce, badName := hex.DecodeString(name)
	attempt, badNumber := strconv.ParseUint(number, 10, 32)
	if badName != nil || badNumber != nil || len(nonce) != len(h.Nonce) || h.ClientID != "" {
		return refusal(command.CondInvalid,
			"the header %s needs 32 hex digits, a slash and a number, and takes the place of client-id", headerClient)
	}
	h.ClientID = "oncemq-js-" + name
	h.Nonce = [16]byte(nonce)
	h.Attempt = uint32(attempt)
	if f.Is("oncemq-reconnects") {
		h.Failover = gateway.ResolvesTransactions
	}
	return nil
}

// otherNodes returns the value of headerNodes. It is empty for a WebSocket client, because nodes do not know the
// addresses of each other's WebSocket listeners.
func (c *conn) otherNodes() string {
	peer := c.gw.Peer()
	if c.cfg.Cluster == nil || peer.Web {
		return ""
	}
	var addresses []string
	for _, m := range c.cfg.Cluster.Topology(protocol.Socket{Secure: peer.Secure}).FailoverOrder() {
		if !m.Self {
			addresses = append(addresses, m.HostPort())
		}
	}
	return strings.Join(addresses, ",")
}

// wholeNumber reads a header that is 0 if the frame lacks it.
func wholeNumber(f *stomp.Frame, name string) (uint64, *gateway.Refusal) {
	text := f.Get(name)
	n, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 64)
	if err != nil {
		return 0, refusal(command.CondInvalid, "%s is %.40q, not a whole number", name, text)
	}
	return n, nil
}

// describeLink returns the headers for the RECEIPT of a SUBSCRIBE.
func describeLink(link *command.LinkOpened) []stomp.Header {
	d := destination{address: link.Address, routing: link.Routing}
	return []stomp.Header{
		{Name: "destination", Value: spell(d.stored(new(jms.Message)))},
		{Name: "oncemq-settle-timeout", Value: strconv.FormatUint(link.SettleTimeout, 10)},
	}
}

// onNext asks for oncemq-count messages, or for one. With oncemq-drain it takes back the part of the request for which
// no message is available, and without a count it asks for no more than before.
func (t *subscriptions) onNext(r *request, f *stomp.Frame) *gateway.Refusal {
	k := t.named(f.Get("subscription"))
	if k == nil || !k.pulls() {
		return refusal(command.CondInvalid, "a SEND to %s must name a subscription that acknowledges", addressNext)
	}
	count, no := wholeNumber(f, "oncemq-count")
	if no != nil {
		return no
	}
	drain := f.Is("oncemq-drain")
	if count > 0 || !drain {
		k.asked = uint32(min(max(count, 1), gateway.MaxUnsettled))
	}
	k.gw.Flow(drain)
	r.ok()
	return nil
}

// pulls reports whether the subscription gets only the messages that the client asks for.
func (k *subscription) pulls() bool { return k.t.c.extended && k.mode != ackAuto && !k.browses }

// sectionsFrame returns the MESSAGE frame for a delivery in the extended mode.
func (k *subscription) sectionsFrame(e *gateway.Envelope, stored []byte) (*stomp.Frame, error) {
	body, err := stomp.Sections(stored, e.Overlay)
	if err != nil {
		return nil, err
	}
	f := k.beginDelivery(k.destination, e)
	f.Add("oncemq-position", strconv.FormatUint(e.Ref.Message, 10))
	if e.Ref.Attempt > 1 {
		f.Add("oncemq-attempt", strconv.FormatUint(uint64(e.Ref.Attempt), 10))
	}
	if k.t.c.gw.HasRetryTimes() {
		attempt := uint32(0)
		if e.Serial {
			attempt = e.Ref.Attempt
		}
		f.Add("oncemq-serial", strconv.FormatUint(uint64(attempt), 10))
		if e.Unordered {
			f.Add("oncemq-unordered", "true")
		}
		if e.MayWait {
			f.Add("oncemq-may-wait", "true")
		}
	}
	if e.Expires != 0 {
		f.Add("expiration", strconv.FormatInt(max(1, e.Expires-k.t.c.gw.ClusterTime().UnixMilli()), 10))
	}
	f.Add("content-length", strconv.Itoa(len(body)))
	f.Body = body
	return f, nil
}

// extendNack applies a NACK's headers oncemq-bypass-caller, oncemq-release and oncemq-error to its outcome.
func extendNack(d command.Disposition, f *stomp.Frame) command.Disposition {
	switch text := strings.Clone(gateway.CutReason(f.Get("oncemq-error"))); {
	case f.Is("oncemq-bypass-caller"):
		return command.Disposition{Outcome: command.Modified, Annotations: stomp.BypassCaller()}
	case f.Is("oncemq-release") && text == "":
		return gateway.Release
	case f.Is("oncemq-release"):
		return command.Disposition{Outcome: command.Modified, Annotations: stomp.RetryReason(text)}
	case text == "":
	case d.Outcome == command.Rejected:
		d.Reason = text
	default:
		d.Annotations = stomp.LastError(text)
	}
	return d
}

// countSend returns the number of a SEND in its transaction, from 1, or 0 if it has no transaction.
func (t *transactions) countSend(f *stomp.Frame) int {
	tx, _ := t.of(f) // onSend refuses an unknown one
	if tx == nil {
		return 0
	}
	tx.sends++
	return tx.sends
}

// limitWait starts the time for which a SEND may wait for credit. The socket is not read meanwhile, so the client could
// otherwise give up only by breaking the connection, which counts a failure for the message that it holds.
func (s *sender) limitWait(f *stomp.Frame) *gateway.Refusal {
	s.waitEnd = time.Time{}
	h := stomp.Header{Name: "oncemq-wait", Value: f.Get("oncemq-wait")}
	if !s.c.extended || h.Value == "" {
		return nil
	}
	ms, err := h.Number(math.MaxInt32)
	if err != nil {
		return invalid(err)
	}
	s.waitEnd = s.c.gw.Now().Add(time.Duration(ms) * time.Millisecond)
	return nil
}

// checkWait refuses a SEND that has waited for too long. It returns when to check again, or the zero time.
func (s *sender) checkWait(now time.Time) (next time.Time) {
	switch {
	case !s.starved() || s.waitEnd.IsZero() || s.c.ending():
	case now.Before(s.waitEnd):
		return s.waitEnd
	case s.gw.HeldByPolicy():
		to := s.c.in.Frame.Get("destination")
		no := refusal(condHeldBack, "%+.300q is full, and takes no message now", to)
		no.Full = strings.Clone(to)
		s.c.Refused(no)
	default:
		s.c.Refused(refusal(condHeldBack, "%.300q takes no message now: the cluster is full or busy",
			s.c.in.Frame.Get("destination")))
	}
	return next
}

// causeOf returns the condition behind a rollback. CondForced says that the same sends may succeed under a new token.
func causeOf(cause gateway.Cause) string {
	switch {
	case cause.Reason == command.ReasonTooLarge:
		return command.CondTooLarge
	case cause.Refusal != nil:
		return cause.Refusal.Condition
	case cause.Reason == command.ReasonLimit:
		return command.CondLimit
	case cause.Reason == reasonTokenUnknown:
		return command.CondForced
	}
	return command.CondRolledBack
}
