package frontend

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// session is one AMQP session. It implements gateway.SessionPort.
type session struct {
	c   *conn
	eng *engine.Session
	gw  *gateway.Session
	// opening is set while the session is being opened through the log. Its attaches wait in deferred until
	// then.
	opening  bool
	deferred []*engine.Link
	ended    bool
	// firstTx is set for a transacted session of Qpid JMS until its first discharge; see stale.go.
	firstTx bool
}

// onBegin answers an ordinary session at once. A resumable one is first opened through the log
// (amqp-extensions.md).
func (c *conn) onBegin(eng *engine.Session, b *amqp.Begin) {
	s := &session{c: c, eng: eng}
	s.gw, eng.Data = c.gw.NewSession(s), s
	nonce, _ := b.Properties.Lookup(string(amqp.PropNonce))
	id, ok := nonce.(message.UUID)
	if !c.resumable || !ok || !symbolIn(b.DesiredCapabilities, amqp.CapOncemqSession) {
		var reply amqp.Begin
		if symbolIn(b.DesiredCapabilities, amqp.CapOncemqBridge) {
			reply.IncomingWindow = amqp.BridgeWindow
		}
		_ = eng.Begin(reply)
		return
	}
	options, err := sessionOptions(id, b.Properties)
	if err != nil {
		s.ended = true
		_ = eng.End(err)
		return
	}
	s.opening = true
	s.gw.Open(options)
}

func sessionOptions(nonce message.UUID, properties message.Map) (o gateway.SessionOptions, err *amqp.Error) {
	o.Nonce = nonce
	if v, _ := properties.Lookup(string(amqp.PropSession)); v != nil {
		old, ok := v.([]byte)
		if !ok || len(old) != len(o.ID) {
			return o, refuse(amqp.ErrCondInvalidField, "oncemq:session must be a binary of 16 bytes")
		}
		copy(o.ID[:], old)
	}
	if o.Closed, err = closedLinks(properties); err != nil {
		return o, err
	}
	o.Rollback, err = flagOf(properties, string(amqp.PropRollback), false)
	return o, err
}

func closedLinks(properties message.Map) (names []string, err *amqp.Error) {
	v, _ := properties.Lookup(string(amqp.PropClosedLinks))
	list, valid := v.(message.List)
	for _, item := range list {
		name, isString := item.(string)
		valid = valid && isString
		names = append(names, name)
	}
	if v != nil && (!valid || len(names) > amqp.MaxClosedLinks) {
		return nil, refuse(amqp.ErrCondInvalidField,
			fmt.Sprintf("oncemq:closed-links must be a list of at most %d strings", amqp.MaxClosedLinks))
	}
	return names, nil
}

// Opened answers the Begin, and then the attaches that followed it.
func (s *session) Opened(detail *command.SessionOpened) {
	s.opening = false
	_ = s.eng.Begin(amqp.Begin{
		OfferedCapabilities: []message.Symbol{amqp.CapOncemqSession},
		Properties: message.Map{
			{Key: amqp.PropSession, Value: append([]byte(nil), detail.Session[:]...)},
			{Key: amqp.PropResumed, Value: detail.Resumed},
			{Key: amqp.PropLastNumber, Value: detail.LastNumber},
		},
	})
	links := s.deferred
	s.deferred = nil
	for _, l := range links {
		if !l.Detached() {
			s.attach(l)
		}
	}
}

func (s *session) Refused(r *gateway.Refusal) {
	s.opening, s.ended = false, true
	_ = s.eng.End(amqpError(r))
}

func (s *session) Channel() uint16 { return s.eng.Channel() }

// onEnd ends a session. For a resumable one with consumers, the answer waits for the log, as in receiver.detached.
func (c *conn) onEnd(eng *engine.Session, err *engine.Error) {
	eng.Links(c.forgetName)
	wait := false
	if s, ok := eng.Data.(*session); ok {
		wait = s.gw.Resumable() && len(s.gw.Consumers()) > 0
		s.ended = true
		s.gw.End(gateway.SessionEnding{
			Aborted:      err != nil && !err.Remote,
			KeepOutcomes: err != nil && err.AMQP.Condition == amqp.ErrCondOutcomesUnknown,
		})
	}
	if wait {
		c.gw.Sync(func() { _ = eng.End(nil) })
		return
	}
	_ = eng.End(nil)
}
