package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// commitCreating returns a transaction that sends to n new queues.
func (p *peer) commitCreating(n int) *command.Commit {
	c := &command.Commit{Conn: p.id, Request: p.next(), Operations: -1}
	for i := range n {
		c.Sends = append(c.Sends, command.TxSend{Address: fmt.Sprint("q", i), Create: true, Message: []byte("m")})
	}
	return c
}

func TestTransactionCreatesMoreAddressesThanItsEntryHasPositions(t *testing.T) {
	testkit.Slow(t)
	const queues = command.MaxPosition + 10
	for _, level := range []uint32{command.Level5, command.Level6} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			b := newBrokerAt(t, level)
			b.noTwin = true
			p := b.connect(1, "p")
			b.do(1, &command.QueueCreate{Name: "topic", Routing: command.Multicast})
			before := &command.LinkOpen{
				Conn: p.id, Request: p.next(), Link: 1, Address: "topic", Routing: command.Multicast,
			}
			after := &command.QueueCreate{Conn: p.id, Request: p.next(), Name: "after"}
			b.do(1, before, p.commitCreating(queues), after)
			wantOutcome(t, b.one(command.EffectDecided), command.TxCommitted, "")
			if level == command.Level5 {
				wantCondition(t, b.one(command.EffectQueue), command.CondLimit)
				b.do(1, after)
			}
			b.accepted(command.EffectQueue)

			loaded, err := LoadPaged(testGroup, b.disk.records(testGroup), Paging{b.disk, 1000})
			if err != nil {
				t.Fatal(err)
			}
			b.m = loaded
			for i := range queues {
				b.wantDepth(fmt.Sprint("q", i), 1, 0)
			}
			b.wantDepth("after", 0, 0)
			id := loaded.addresses.byName["topic"].subs[0].id
			if a := loaded.addresses.byInc[command.Incarnation(id)]; a != nil {
				t.Errorf("queue %s has the ID of a subscription", a.name)
			}
			p.receiver(2, fmt.Sprint("q", queues-1), 1)
			p.settle(2, command.Accepted, b.refs()...)
			b.wantDepth(fmt.Sprint("q", queues-1), 0, 0)
		})
	}
}
