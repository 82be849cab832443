package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Qpid JMS waits for a discharge and the next declare together. Another session, or another client, may be waiting for
// the declare alone.
func TestDeclareIsAnsweredWithTheCommitOnlyIfTheClientAwaitsBoth(t *testing.T) {
	for name, c := range map[string]struct {
		product                string
		otherSession, deferred bool
	}{
		"Qpid JMS":        {product: "QpidJMS", deferred: true},
		"another session": {product: "QpidJMS", otherSession: true},
		"another client":  {product: "other"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			p := r.open("a", func(o *amqp.Open) { o.Properties = message.Map{{Key: amqp.PropProduct, Value: c.product}} })
			s := p.begin()
			k := p.coordinator(s)
			next := k
			if c.otherSession {
				next = p.coordinator(p.begin())
			}
			id := k.declare()
			p.sendIn(id, p.sender(s, "q"), "x")
			r.log.held = true
			decided := k.discharge(id, false)
			declared := next.send(controlMessage(nil, &amqp.Declare{}))
			r.pump()
			if deferred := declared.State == nil; deferred != c.deferred {
				t.Errorf("the declare waits for the decision: %t, want %t", deferred, c.deferred)
			}
			r.log.held = false
			r.pump()
			wantState[*amqp.Accepted](t, decided, true)
			wantState[*amqp.Declared](t, declared, true)
		})
	}
}
