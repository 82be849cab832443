package frontend

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Proton's clients give an outcome in a transaction without settling.
func TestTransactionTakesMoreUnsettledDeliveriesThanALinkHolds(t *testing.T) {
	const n = gateway.MaxUnsettled + 100
	r := newRig(t)
	p, s := r.fill("q", numbers(0, n)...)
	k := p.coordinator(s)
	id := k.declare()
	p.receiver(s, "q", n)
	for _, part := range [][]string{numbers(0, gateway.MaxUnsettled), numbers(gateway.MaxUnsettled, n)} {
		for _, m := range p.want(strings.Join(part, " ")) {
			m.d.Dispose(inTx(id, &amqp.Accepted{}), false)
		}
		r.pump()
	}
	k.commit(id)
	r.wantDepth("q", "0/0")
}

func TestCommitWhoseOutcomesAreTooLargeForTheLogIsRolledBack(t *testing.T) {
	testkit.Slow(t)
	const n = 2 * gateway.MaxUnsettled
	r := newRig(t)
	p, s := r.fill("q", numbers(0, n)...)
	k := p.coordinator(s)
	id := k.declare()
	p.receiver(s, "q", n)
	note := message.Map{{Key: message.Symbol("x-opt-note"), Value: strings.Repeat("x", 4000)}}
	outcome := inTx(id, &amqp.Modified{MessageAnnotations: note})
	for _, part := range [][]string{numbers(0, n/2), numbers(n/2, n)} {
		for _, m := range p.want(strings.Join(part, " ")) {
			m.d.Dispose(outcome, true)
		}
		r.pump()
	}
	err := wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
	if reason, _ := err.Info.Lookup("reason"); reason != command.ReasonTooLarge {
		t.Fatalf("reason %v", reason)
	}
	r.wantDepth("q", fmt.Sprintf("%d/0", n))
}
