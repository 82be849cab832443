package frontend

import (
	"cmp"
	"crypto/rand"

	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/engine"
)

// question is a request on $oncemq.outcome or $oncemq.prepared. It is accepted once its reply is stored.
type question struct {
	producer    *producer
	delivery    *engine.Delivery // nil where it was sent settled
	replyTo     string
	correlation any
	branch      command.Branch // what is asked of $oncemq.prepared
}

// onQuestion takes a request for an outcome or for a token (C3, C4), or about prepared transactions (C15). The reply is checked as the asker's own send.
func (c *Conn) onQuestion(p *producer, d *engine.Delivery, address string, s *amqp.Sections, props *amqp.Properties) {
	replyTo, _ := command.CutPrefix(props.ReplyTo)
	err := checkAddress(replyTo)
	if replyTo == "" {
		err = refuse(amqp.ErrCondInvalidField, "a request must have a reply-to")
	}
	if err == nil && !c.readsTemporary(replyTo) {
		err = c.allowed(command.RightSend, replyTo)
	}
	if err != nil {
		c.refuseSend(p, d, err)
		return
	}
	q := &question{producer: p, replyTo: replyTo, correlation: amqp.CloneValue(props.MessageID)}
	if !d.Settled {
		q.delivery = d
	}
	asked, fault := amqp.DecodeApplicationProperties(s.ApplicationProperties, amqp.Limits{})
	d.Payload = nil
	if fault != nil {
		c.replyError(q, amqp.ErrCondDecodeError, fault.Error())
		return
	}
	if address == addressPrepared {
		c.askBranch(q, asked)
		return
	}
	c.askOutcome(q, asked)
}

// askOutcome takes a request on $oncemq.outcome.
func (c *Conn) askOutcome(q *question, asked amqp.Map) {
	token, badToken := flagOf(asked, "token", false)
	decide, badDecide := flagOf(asked, "decide", true)
	if err := cmp.Or(badToken, badDecide); err != nil {
		c.replyError(q, err.Condition, err.Description)
		return
	}
	if token {
		open := command.TokenOpen{Conn: c.id}
		_, _ = rand.Read(open.Nonce[:])
		open.Request = c.expect(answer{kind: answerQuestion, question: q})
		c.gather(&open)
		return
	}
	v, _ := asked.Lookup("tx")
	id, ok := txIDOf(v)
	if !ok {
		c.replyError(q, amqp.ErrCondInvalidField, "tx is neither a binary of 24 bytes nor a string token/n, and token is not true")
		return
	}
	ask := command.Outcome{Conn: c.id, Tx: id, Decide: decide}
	ask.Request = c.expect(answer{kind: answerQuestion, question: q})
	c.gather(&ask)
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

// onOutcome answers a question, or a declare that had to ask.
func (c *Conn) onOutcome(e *command.Effect) {
	a, ok := c.take(e.Request, answerQuestion, answerDeclare)
	switch {
	case !ok:
	case a.kind == answerDeclare:
		c.onNumber(&a, e)
	default:
		c.replyOutcome(a.question, e)
	}
}

// replyOutcome says where a transaction stands.
func (c *Conn) replyOutcome(q *question, e *command.Effect) {
	if e.Refusal != nil {
		c.replyError(q, amqp.Symbol(e.Refusal.Condition), e.Refusal.Description)
		return
	}
	m := amqp.Map{{Key: "outcome", Value: e.Outcome.String()}, {Key: "reason", Value: e.Reason}}
	if e.Civil != 0 {
		m = append(m, amqp.Pair{Key: "decided-at", Value: amqp.Timestamp(e.Civil)})
	}
	if xid, ok := e.Detail.(string); ok {
		m = append(m, amqp.Pair{Key: "xid", Value: []byte(xid)}, amqp.Pair{Key: "tx", Value: e.Tx[:]})
	}
	c.reply(q, m, nil)
}

func (c *Conn) onTokenOpened(e *command.Effect) {
	a, ok := c.take(e.Request, answerQuestion)
	switch {
	case !ok:
	case e.Refusal != nil:
		c.replyError(a.question, amqp.Symbol(e.Refusal.Condition), e.Refusal.Description)
	default:
		c.reply(a.question, nil, e.Tx.Session().String())
	}
}

func (c *Conn) replyError(q *question, condition amqp.Symbol, description string) {
	c.reply(q, amqp.Map{{Key: "error", Value: string(condition)}, {Key: "description", Value: description}}, nil)
}

// reply sends the answer to the asker's queue, as the asker's own send; a body only for a token and a list.
func (c *Conn) reply(q *question, properties amqp.Map, body any) {
	m := amqp.AppendProperties(nil, &amqp.Properties{To: q.replyTo, CorrelationID: q.correlation})
	if len(properties) > 0 {
		m = amqp.AppendApplicationProperties(m, properties)
	}
	if body != nil {
		m = amqp.AppendAMQPValue(m, body)
	}
	to := c.relayTo(q.replyTo, command.AnyRouting)
	// Without a link, the state knows it for the broker's own reply, to which no quota applies.
	send := command.Send{Conn: c.id, Address: to.name, Create: to.create, Message: m}
	send.Request = c.expect(answer{kind: answerReply, question: q})
	c.gather(&send)
}

// onReplied answers the request itself.
func (c *Conn) onReplied(q *question, refusal *command.Refusal) {
	if q.delivery == nil {
		return
	}
	if refusal != nil {
		err := amqpError(refusal)
		c.refuseSend(q.producer, q.delivery, &err)
		return
	}
	q.delivery.Dispose(accepted, !q.delivery.Second)
}
