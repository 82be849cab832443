package frontend

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// question is a request on $oncemq.outcome or $oncemq.prepared. It is accepted once its reply is stored.
type question struct {
	from        *sender
	delivery    *engine.Delivery // nil if it was sent settled
	replyTo     gateway.Destination
	correlation any
}

// onQuestion takes a request for an outcome or a transaction token (C3, C4), or about prepared transactions (C15).
func (p *sender) onQuestion(d *engine.Delivery, address string, s *message.Sections, props *message.Properties) {
	name, _ := command.CutPrefix(props.ReplyTo)
	if name == "" {
		p.gw.Decline(d, refusalOf(refuse(amqp.ErrCondInvalidField, "a request must have a reply-to")))
		return
	}
	replyTo, r := p.c.gw.RouteReply(name)
	if r != nil {
		p.gw.Decline(d, r)
		return
	}
	q := &question{from: p, replyTo: replyTo, correlation: message.CloneValue(props.MessageID)}
	if !d.Settled {
		q.delivery = d
	}
	switch asked, err := message.DecodeApplicationProperties(s.ApplicationProperties, message.Limits{}); {
	case err != nil:
		q.replyError(refuse(amqp.ErrCondDecodeError, err.Error()))
	case address == gateway.AddressPrepared:
		q.askBranch(asked)
	default:
		q.askOutcome(asked)
	}
}

// askOutcome takes a request on $oncemq.outcome.
func (q *question) askOutcome(asked message.Map) {
	token, badToken := flagOf(asked, "token", false)
	decide, badDecide := flagOf(asked, "decide", true)
	if err := cmp.Or(badToken, badDecide); err != nil {
		q.replyError(err)
		return
	}
	if token {
		q.from.c.gw.NewToken(q.replyToken)
		return
	}
	v, _ := asked.Lookup("tx")
	id, ok := txIDOf(v)
	if !ok {
		q.replyError(refuse(amqp.ErrCondInvalidField,
			"tx is neither a binary of 24 bytes nor a string token/n, and token is not true"))
		return
	}
	q.from.c.gw.AskOutcome(id, decide, q.replyOutcome)
}

// txIDOf reads a transaction's ID: its 24 bytes, or the text token/n, which is longer.
func txIDOf(v any) (id command.TxID, ok bool) {
	if b, ok := v.([]byte); ok && len(b) == len(id) {
		return command.TxID(b), true
	}
	text, _ := stringOf(v)
	id, _, err := command.ParseTokenTx(text)
	return id, err == nil
}

func (q *question) replyOutcome(a gateway.Answer) {
	if a.Refusal != nil {
		q.replyError(amqpError(a.Refusal))
		return
	}
	m := message.Map{{Key: "outcome", Value: a.Outcome.String()}, {Key: "reason", Value: a.Reason}}
	if a.DecidedAt != 0 {
		m = append(m, message.Pair{Key: "decided-at", Value: message.Timestamp(a.DecidedAt)})
	}
	if a.XID != "" {
		m = append(m, message.Pair{Key: "xid", Value: []byte(a.XID)}, message.Pair{Key: "tx", Value: a.Tx[:]})
	}
	q.reply(m, nil)
}

func (q *question) replyToken(a gateway.Answer) {
	if a.Refusal != nil {
		q.replyError(amqpError(a.Refusal))
		return
	}
	q.reply(nil, a.Token.String())
}

func (q *question) replyError(err *amqp.Error) {
	q.reply(message.Map{{Key: "error", Value: string(err.Condition)}, {Key: "description", Value: err.Description}}, nil)
}

// reply sends the answer to the client's queue. Only a token and a list have a body.
func (q *question) reply(properties message.Map, body any) {
	m := message.AppendProperties(nil, &message.Properties{To: q.replyTo.Name(), CorrelationID: q.correlation})
	if len(properties) > 0 {
		m = message.AppendApplicationProperties(m, properties)
	}
	if body != nil {
		m = message.AppendAMQPValue(m, body)
	}
	q.from.c.gw.Reply(q.replyTo, m, q.onReplied)
}

// onReplied answers the request itself.
func (q *question) onReplied(r *gateway.Refusal) {
	switch {
	case q.delivery == nil:
	case r != nil:
		q.from.gw.Decline(q.delivery, r)
	default:
		q.from.Accepted(q.delivery, nil)
	}
}
