package client

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// wantCommitted queries the outcome of id, and fails the test unless the answer is "committed".
func (r *rig) wantCommitted(id TxID) {
	r.t.Helper()
	q := &Query{ID: id}
	r.client.StartQuery(q)
	r.run()
	if !q.Done() || q.Err() != nil || q.State != "committed" {
		r.t.Fatalf("query: %v, %q, %v", q.Done(), q.State, q.Err())
	}
}

// The query requester may lose its reply queue, its sender or its session. Both a query in flight and the next
// one are still answered, because an outcome may be unknown only if no node is reachable (C4).
func TestQueriesSurviveTheLossOfTheirRequester(t *testing.T) {
	gone := &amqp.Error{Condition: amqp.ErrCondResourceDeleted, Description: "deleted"}
	for _, which := range []string{"replies", "sender", "session"} {
		for _, inFlight := range []bool{false, true} {
			x := newTxRig(t, false)
			x.work()
			x.tx.Commit()
			x.run()
			id := x.tx.id
			x.wantCommitted(id)
			a := x.client.outcomeQueries.requester
			q := &Query{ID: id}
			if inFlight {
				x.conn.dropQueries = true
				x.client.StartQuery(q)
				x.run()
				x.conn.dropQueries = false
				if q.Done() {
					t.Fatal("the query was answered at once")
				}
			}
			switch which {
			case "replies":
				for _, b := range x.conn.senders {
					if b.l.Name() == a.replies.name {
						_ = b.l.Detach(true, gone)
					}
				}
			case "sender":
				for _, l := range x.conn.producers {
					if l.Name() == a.out.name {
						_ = l.Detach(true, gone)
					}
				}
			case "session":
				a.session.fail(gone)
			}
			x.run()
			if inFlight && (!q.Done() || q.Err() != nil || q.State != "committed") {
				t.Fatalf("%s: query in flight: %v, %q, %v", which, q.Done(), q.State, q.Err())
			}
			x.wantCommitted(id)
			if n := len(x.client.sessions); n != 2 && !inFlight {
				// With a query in flight, the old session is still waiting for its reply.
				t.Errorf("%s: %d sessions, want the application's and the one for queries", which, n)
			}
		}
	}
}

// If the node detaches the link at every query, the query fails instead of being retried forever.
func TestQueryFailsIfItsLinkIsAlwaysDetached(t *testing.T) {
	x := newTxRig(t, false)
	x.c.detachQueries = true
	q := &Query{ID: x.s.txID(1)}
	x.client.StartQuery(q)
	x.run()
	if !q.Done() || q.Err() == nil {
		t.Fatalf("query: %v, %v", q.Done(), q.Err())
	}
	x.c.detachQueries = false
	x.wantCommitted(x.s.txID(1))
}
