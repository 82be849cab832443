package frontend

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// controlCredit is what a coordinator link has at most: Qpid JMS pipelines two, others more.
const controlCredit = 200

// coordinator is a client's control link (AMQP 4.2).
type coordinator struct {
	link
	// tagged: the link has oncemq:tx-1, and its transactions live with their session instead of with the link.
	tagged bool
	over   bool
}

// attachCoordinator answers at once: there is nothing to ask the log. Capabilities are those that are real (T1).
func attachCoordinator(base link, a *amqp.Attach) *amqp.Error {
	k, l := &coordinator{link: base}, base.eng
	caps := []message.Symbol{amqp.CapLocalTransactions, amqp.CapMultiTxnsPerSession, amqp.CapMultiSessionsPerTxn}
	asks := symbolIn(a.Coordinator.Capabilities, amqp.CapOncemqTx) || symbolIn(a.DesiredCapabilities, amqp.CapOncemqTx)
	if asks && k.s.gw.Resumable() {
		k.tagged = true
		caps = append(caps, amqp.CapOncemqTx)
	}
	l.Data = k
	k.s.firstTx = strings.HasPrefix(l.Name(), qpidCoordinator)
	reply := amqp.Attach{
		SenderSettleMode: a.SenderSettleMode, ReceiverSettleMode: a.ReceiverSettleMode,
		Source: a.Source, Coordinator: &amqp.Coordinator{Capabilities: caps},
	}
	if k.tagged {
		reply.OfferedCapabilities = []message.Symbol{amqp.CapOncemqTx}
	}
	if reply.Source == nil {
		reply.Source = &amqp.Source{}
	}
	if err := l.Accept(reply); err != nil {
		return refuse(amqp.ErrCondInternalError, err.Error())
	}
	_ = l.SetCredit(controlCredit, false)
	return nil
}

// onControl takes a declare or a discharge (T2: unsettled, one amqp-value; other sections are ignored).
func (k *coordinator) onControl(d *engine.Delivery) {
	if k.over {
		return
	}
	if k.eng.Credit() <= controlCredit/2 {
		_ = k.eng.SetCredit(controlCredit, false)
	}
	if d.Settled {
		k.fail(refuse(amqp.ErrCondNotAllowed, "declare and discharge must be sent unsettled"))
		return
	}
	if _, transacted := d.State.(*amqp.TransactionalState); transacted {
		k.reject(d, refuse(amqp.ErrCondNotAllowed, "no transactional work on a control link"))
		return
	}
	sections, err := parse(d)
	if err != nil {
		k.reject(d, err)
		return
	}
	value, fault := amqp.DecodeBody(&sections, message.Limits{})
	if fault != nil {
		k.reject(d, refuse(amqp.ErrCondDecodeError, fault.Error()))
		return
	}
	notes, fault := message.DecodeMessageAnnotations(sections.MessageAnnotations, message.Limits{})
	if fault != nil {
		k.reject(d, refuse(amqp.ErrCondDecodeError, fault.Error()))
		return
	}
	if err := checkCounts(notes); err != nil {
		k.reject(d, err)
		return
	}
	switch x := value.(type) {
	case *amqp.Declare:
		k.onDeclare(d, x, notes)
	case *amqp.Discharge:
		k.onDischarge(d, x, "", notes)
	case *amqp.Prepare:
		k.onPrepare(d, x, notes)
	default:
		k.reject(d, refuse(amqp.ErrCondInvalidField, "a coordinator accepts only declare, discharge and prepare"))
	}
}

// reject is the transaction error of T4: rejected where the link's source knows that, else Detach with the error.
func (k *coordinator) reject(d *engine.Delivery, err *amqp.Error) {
	if k.over {
		return
	}
	if !k.takesRejected() {
		k.fail(err)
		return
	}
	d.Dispose(&amqp.Rejected{Error: err}, true)
}

// abort rolls back the link's transactions, except for the numbered ones, which belong to their session (T7).
func (k *coordinator) abort() {
	k.over = true
	k.c.gw.Abandon(func(t *gateway.Tx) bool { return transactionOf(t).coordinator == k && !t.Numbered() })
}

func (k *coordinator) detached(bool, *engine.Error) (wait bool) {
	k.abort()
	return false
}

// checkCounts refuses a control message whose annotations should be numbers and are not. Ignoring one would drop the
// check of the operation count, or let the broker forget an outcome that the client still needs.
func checkCounts(notes message.Map) *amqp.Error {
	for _, p := range notes {
		key, _ := stringOf(p.Key)
		ok := true
		switch message.Symbol(key) {
		case amqp.AnnotationOperations, amqp.AnnotationKnown:
			_, ok = unsigned(p.Value)
		case amqp.AnnotationUnknown:
			ok = !slices.ContainsFunc(itemsOf(p.Value), func(v any) bool { _, ok := unsigned(v); return !ok })
		}
		if !ok && p.Value != nil {
			return refuse(amqp.ErrCondInvalidField, "the annotation "+key+" must hold whole numbers of 0 or more")
		}
	}
	return nil
}

// itemsOf reads an array, a list or a single value.
func itemsOf(v any) []any {
	switch x := v.(type) {
	case message.Array:
		return x.Items
	case *message.Array:
		return x.Items
	case message.List:
		return x
	case nil:
		return nil
	}
	return []any{v}
}

// knownOf reads which outcomes the client knows (C2): x-opt-oncemq-known and -unknown.
func knownOf(notes message.Map) (known command.Known, ok bool) {
	v, ok := notes.Lookup(string(amqp.AnnotationKnown))
	if !ok {
		return known, false
	}
	known.Through, _ = unsigned(v)
	v, _ = notes.Lookup(string(amqp.AnnotationUnknown))
	for _, it := range itemsOf(v) {
		if n, fine := unsigned(it); fine {
			known.Unknown = append(known.Unknown, n)
		}
	}
	slices.Sort(known.Unknown)
	known.Unknown = slices.Compact(known.Unknown)
	if len(known.Unknown) > command.MaxUnknown {
		// What can't be named mustn't be taken for known: then nothing above the last that can.
		known.Through = min(known.Through, known.Unknown[command.MaxUnknown]-1)
		known.Unknown = known.Unknown[:command.MaxUnknown]
	}
	return known, true
}
