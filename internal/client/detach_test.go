package client

import (
	"errors"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

var errGone = amqp.Error{Condition: amqp.ErrCondResourceDeleted, Description: "gone"}

// The node detaches a link that a transaction uses, at various moments. A transaction that is reported as
// committed must have taken effect in full, and one that is rolled back not at all (T11, T12).
func TestLinkEndsInTransaction(t *testing.T) {
	const (
		before  = iota // the client sees the Detach before it adds the operation
		while          // the Detach and the operation cross
		after          // the node already has the operation
		waiting        // the commit is waiting for its reply
		moments
	)
	for moment := range moments {
		for _, receiver := range []bool{false, true} {
			r := newRig(t)
			r.c.put("in", "m")
			s := r.session(false)
			kept, out, in := r.sender(s, "kept"), r.sender(s, "out"), r.receiver(s, "in")
			d := r.take(in, 1)[0]
			end := func() {
				l := r.conn.producers[1]
				if receiver {
					l = r.conn.senders[0].l
				}
				if err := l.Detach(true, &errGone); err != nil {
					t.Fatal(err)
				}
			}
			tx := r.begin(s)
			_, err := tx.Send(kept, data("1"))
			r.must(err)
			r.run()
			if moment <= while {
				end()
			}
			if moment == before {
				r.run()
			}
			if receiver {
				err = tx.Settle(d, &amqp.Accepted{})
			} else {
				_, err = tx.Send(out, data("2"))
			}
			if moment == before {
				if (err == nil) == receiver { // a sender attaches again
					t.Errorf("receiver %v: work on a link that is known to be gone: %v", receiver, err)
				}
				tx.Commit() // the caller knows whether the operation is part of the transaction
				r.advance(time.Second)
				if o, why := tx.Outcome(); o != TxCommitted {
					t.Errorf("receiver %v: %v, %v", receiver, o, why)
				}
				continue
			}
			r.must(err)
			if moment == after {
				r.run()
				end()
				r.run()
			}
			r.conn.mute = moment == waiting
			tx.Commit()
			if moment == waiting {
				r.run()
				end()
				r.run()
				r.conn.unmute()
			}
			r.advance(time.Second)
			o, why := tx.Outcome()
			whole := len(r.c.queue("kept").all) == 1 && (receiver && len(r.c.queue("in").ready) == 0 || len(r.c.queue("out").all) == 1)
			none := len(r.c.queue("kept").all) == 0 && len(r.c.queue("out").all) == 0
			if o == TxCommitted != whole || o == TxRolledBack != none || o == TxUnknown {
				t.Errorf("moment %d, receiver %v: %v (%v): kept %q, out %q", moment, receiver, o, why, r.c.queue("kept").all, r.c.queue("out").all)
			}
			if moment == while && o != TxRolledBack || errors.Is(why, ErrUnknown) {
				t.Errorf("moment %d, receiver %v: %v (%v)", moment, receiver, o, why)
			}
		}
	}
}
