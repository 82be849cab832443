package frontend

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// query is a request to $oncemq.outcome or $oncemq.prepared. The request is accepted once its reply is stored.
type query struct {
	from        *sender
	delivery    *engine.Delivery
	replyTo     gateway.Destination
	correlation any
}

// onQuery handles a request for an outcome or a transaction token (C3, C4), or about prepared transactions
// (C15).
func (p *sender) onQuery(d *engine.Delivery, address string, s *message.Sections, props *message.Properties) {
	appProps, undecodable := message.DecodeApplicationProperties(s.ApplicationProperties, message.Limits{})
	if token, ok := appProps.Lookup("close-token"); ok && undecodable == nil && address == gateway.AddressOutcome {
		(&query{from: p, delivery: d}).closeToken(token)
		return
	}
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
	q := &query{from: p, delivery: d, replyTo: replyTo, correlation: message.CloneValue(props.MessageID)}
	switch {
	case undecodable != nil:
		q.replyError(refuse(amqp.ErrCondDecodeError, undecodable.Error()))
	case address == gateway.AddressPrepared:
		q.handlePrepared(appProps)
	default:
		q.handleOutcome(appProps)
	}
}

// closeToken handles a request that gives a token back. It has no reply, so a closing client needs no queue for one.
func (q *query) closeToken(v any) {
	text, _ := stringOf(v)
	token, ok := command.ParseToken(text)
	if !ok {
		q.settle(refusalOf(refuse(amqp.ErrCondInvalidField, "close-token is not a string of 32 hex digits")))
		return
	}
	q.from.c.gw.CloseToken(token, q.settle)
}

// handleOutcome handles a request to $oncemq.outcome.
func (q *query) handleOutcome(properties message.Map) {
	token, badToken := flagOf(properties, "token", false)
	decide, badDecide := flagOf(properties, "decide", true)
	if err := cmp.Or(badToken, badDecide); err != nil {
		q.replyError(err)
		return
	}
	if token {
		q.from.c.gw.NewToken(q.replyToken)
		return
	}
	v, _ := properties.Lookup("tx")
	id, ok := txIDOf(v)
	if !ok {
		q.replyError(refuse(amqp.ErrCondInvalidField,
			"tx is neither a binary of 24 bytes nor a string token/n, and token is not true"))
		return
	}
	q.from.c.gw.AskOutcome(id, decide, q.replyOutcome)
}

// txIDOf reads a transaction's ID, either as 24 bytes or as the text token/n, which is always longer.
func txIDOf(v any) (id command.TxID, ok bool) {
	if b, ok := v.([]byte); ok && len(b) == len(id) {
		return command.TxID(b), true
	}
	text, _ := stringOf(v)
	id, _, err := command.ParseTokenTx(text)
	return id, err == nil
}

func (q *query) replyOutcome(a gateway.Answer) {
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

func (q *query) replyToken(a gateway.Answer) {
	if a.Refusal != nil {
		q.replyError(amqpError(a.Refusal))
		return
	}
	q.reply(nil, a.Token.String())
}

func (q *query) replyError(err *amqp.Error) {
	q.reply(message.Map{{Key: "error", Value: string(err.Condition)}, {Key: "description", Value: err.Description}}, nil)
}

// reply sends the answer to the request's reply-to address. Only a token and a list of xids have a body.
func (q *query) reply(properties message.Map, body any) {
	m := message.AppendProperties(nil, &message.Properties{To: q.replyTo.Name(), CorrelationID: q.correlation})
	if len(properties) > 0 {
		m = message.AppendApplicationProperties(m, properties)
	}
	if body != nil {
		m = message.AppendAMQPValue(m, body)
	}
	q.from.c.gw.Reply(q.replyTo, m, q.settle)
}

// settle accepts the request itself, or rejects it with r.
func (q *query) settle(r *gateway.Refusal) {
	switch {
	case r != nil:
		q.from.gw.Decline(q.delivery, r)
	case !q.delivery.Settled:
		q.from.Accepted(q.delivery, nil)
	}
}
