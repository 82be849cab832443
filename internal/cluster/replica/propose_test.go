package replica

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestRecordThatOnlyForgetsWaitsForAnotherOrItsDeadline(t *testing.T) {
	forget := func() []byte { return command.Append(nil, &command.Forget{Conn: 1}) }
	large := command.Append(nil, &command.Forget{Conn: 1, Refs: make([]command.DeliveryRef, quietBytes)})
	for name, c := range map[string]struct {
		next     []byte
		after    time.Duration
		stopping bool
		wantSent uint64
	}{
		"before the deadline":      {next: forget(), after: deferFor - 1},
		"at the first's deadline":  {next: forget(), after: deferFor, wantSent: 2},
		"another client's send":    {next: sendOf(2, 10), wantSent: 2},
		"a send after a forget":    {next: append(forget(), sendOf(1, 10)...), wantSent: 2},
		"one that fills a window":  {next: large, wantSent: 2},
		"while the node is ending": {next: forget(), stopping: true, wantSent: 2},
	} {
		t.Run(name, func(t *testing.T) {
			q := newProposalQueue(cryptoRandom)
			q.begin(1)
			s := sender{proposals: q}
			v := &raftView{self: 1, lead: 2, connected: map[uint64]bool{2: true}, now: time.Minute}
			q.propose(forget(), nil)
			s.sendRecords(v, nil)
			if len(v.out.records) != 0 {
				t.Fatal("the record was sent at once")
			}

			q.propose(c.next, nil)
			if c.stopping {
				q.shutDown()
			}
			v.now += c.after
			s.sendRecords(v, nil)
			if sent := q.unsent - 1; sent != c.wantSent || len(v.out.records) > 1 {
				t.Errorf("%d records were sent in %d frames, want %d together", sent, len(v.out.records), c.wantSent)
			}
		})
	}
}
