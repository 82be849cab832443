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

// controlCredit is the credit of a coordinator link. Qpid JMS pipelines two control messages, and other clients
// more.
const controlCredit = 200

// coordinator is a client's control link, on which it declares and discharges transactions (AMQP 4.2).
type coordinator struct {
	link
	// numbered is set if the link has the capability oncemq:tx-1. The client may then number its transactions,
	// which makes them belong to the session instead of the link.
	numbered bool
	ended    bool
	// discharging is the transaction of the latest discharge, until that is answered.
	discharging *transaction
}

// attachCoordinator answers the Attach at once, because a control link has no replicated state. The answer
// lists only the capabilities that the broker really has (T1).
func attachCoordinator(base link, a *amqp.Attach) *amqp.Error {
	k, l := &coordinator{link: base}, base.eng
	caps := []message.Symbol{amqp.CapLocalTransactions, amqp.CapMultiTxnsPerSession, amqp.CapMultiSessionsPerTxn}
	requested := symbolIn(a.Coordinator.Capabilities, amqp.CapOncemqTx) ||
		symbolIn(a.DesiredCapabilities, amqp.CapOncemqTx)
	if requested && k.s.gw.Resumable() {
		k.numbered = true
		caps = append(caps, amqp.CapOncemqTx)
	}
	l.Data = k
	k.s.firstTx = strings.HasPrefix(l.Name(), qpidCoordinator)
	reply := amqp.Attach{
		SenderSettleMode: a.SenderSettleMode, ReceiverSettleMode: a.ReceiverSettleMode,
		Source: a.Source, Coordinator: &amqp.Coordinator{Capabilities: caps},
	}
	if k.numbered {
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

// onControl handles a declare, discharge or prepare. It must be unsettled and have one amqp-value as its body
// (T2).
func (k *coordinator) onControl(d *engine.Delivery) {
	if k.ended {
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
	annotations, fault := message.DecodeMessageAnnotations(sections.MessageAnnotations, message.Limits{})
	if fault != nil {
		k.reject(d, refuse(amqp.ErrCondDecodeError, fault.Error()))
		return
	}
	if err := checkCounts(annotations); err != nil {
		k.reject(d, err)
		return
	}
	switch x := value.(type) {
	case *amqp.Declare:
		k.onDeclare(d, x, annotations)
	case *amqp.Discharge:
		k.onDischarge(d, x, "", annotations)
	case *amqp.Prepare:
		k.onPrepare(d, x, annotations)
	default:
		k.reject(d, refuse(amqp.ErrCondInvalidField, "a coordinator accepts only declare, discharge and prepare"))
	}
}

// reject fails a control message. It uses the outcome rejected if the client understands that, and otherwise
// detaches the link with the error (T4).
func (k *coordinator) reject(d *engine.Delivery, err *amqp.Error) {
	if k.ended {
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
	k.ended = true
	k.c.gw.Abandon(func(t *gateway.Tx) bool { return transactionOf(t).coordinator == k && !t.Numbered() })
}

func (k *coordinator) detached(bool, *engine.Error) (wait bool) {
	k.abort()
	return false
}

// checkCounts refuses a control message whose annotations should be numbers but are not. Ignoring one would
// skip the check of the operation count, or let the broker forget an outcome that the client still needs.
func checkCounts(annotations message.Map) *amqp.Error {
	for _, p := range annotations {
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

// itemsOf returns the elements of an array or list. It treats any other value as a list of one.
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

// knownOf reads the client's acknowledgement of outcomes from the annotations x-opt-oncemq-known and
// x-opt-oncemq-unknown (C2).
func knownOf(annotations message.Map) (known command.Known, ok bool) {
	v, ok := annotations.Lookup(string(amqp.AnnotationKnown))
	if !ok {
		return known, false
	}
	known.Through, _ = unsigned(v)
	v, _ = annotations.Lookup(string(amqp.AnnotationUnknown))
	for _, it := range itemsOf(v) {
		if n, valid := unsigned(it); valid {
			known.Unknown = append(known.Unknown, n)
		}
	}
	slices.Sort(known.Unknown)
	known.Unknown = slices.Compact(known.Unknown)
	if len(known.Unknown) > command.MaxUnknown {
		// A command cannot hold so many exceptions. Those that are cut off must not count as acknowledged, so
		// Through has to stay below them.
		known.Through = min(known.Through, known.Unknown[command.MaxUnknown]-1)
		known.Unknown = known.Unknown[:command.MaxUnknown]
	}
	return known, true
}
