package sim

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// mover consumes from one queue and sends to others, in transactions (W3). It rolls some back and stops waiting
// for some, and the resolver queries some.
type mover struct {
	*goClient
	from   string
	to     []string
	r      *client.Receiver
	snds   []*client.Sender
	left   int
	number int
	tx     *client.Tx
	t      *txn
	open   bool // a commit or rollback has no answer yet
	// prepares makes it prepare its transactions, and leave the commits to the manager.
	prepares bool
	// script, if set, replaces the random choice of operations. It must end each transaction that it begins.
	script func(*mover)
}

func (w *workload) newMover(name, from string, to []string, transactions int) *mover {
	x := &mover{from: from, to: to, left: transactions}
	x.goClient = w.newGoClient(name, w.chance(30), func() {
		switch {
		case x.script == nil:
			x.r = x.s.NewReceiver(from, "", []int{1, 3, 20}[w.rng.IntN(3)])
		case from != "":
			x.r = x.s.NewReceiver(from, "", 20)
		}
		for _, q := range to {
			x.snds = append(x.snds, x.s.NewSender(q, ""))
		}
		x.think()
	})
	return x
}

func (x *mover) think() { x.a.soon(0, x.pace, x.next) }

// next begins a transaction, adds an operation to it, or ends it.
func (x *mover) next() {
	switch {
	case x.ended() || x.open:
		return
	case x.script != nil:
		before := x.number
		x.script(x)
		if x.number != before {
			return // the outcome plans the next step, even if it is known at once
		}
	case x.tx == nil && (x.left == 0 || x.w.windingDown):
		return
	case x.tx == nil:
		x.begin()
	case x.tx.CheckOpen() != nil: // the transaction was rolled back meanwhile
		x.end(x.w.chance(50))
	case len(x.t.sends)+len(x.t.settles) > 0 && (x.w.chance(40) || x.w.windingDown):
		x.end(x.w.chance(80))
	case x.w.windingDown:
		x.end(false)
	default:
		x.work()
	}
	x.think()
}

func (x *mover) begin() {
	tx, err := x.s.Begin()
	if err != nil {
		return
	}
	x.left--
	x.number++
	x.tx = tx
	x.t = x.w.checker.newTx(fmt.Sprintf("%s/%d", x.a.name, x.number))
	x.t.id, x.t.named = tx.ID(), true
	if !x.prepares {
		x.w.maybeWatch(x.goClient, x.t)
	}
}

// work adds a settlement, a send, or both to the transaction.
func (x *mover) work() {
	if x.w.chance(70) {
		x.receive()
	}
	if x.w.chance(60) {
		x.send(x.w.rng.IntN(len(x.snds)))
	}
}

// receive adds the next delivery to the transaction, and reports whether there was one.
func (x *mover) receive() bool {
	d, arrived := x.k.take(x.r)
	if d == nil {
		return false
	}
	if m := x.w.checker.delivered(x.a.name, x.from, d.Payload); m != nil {
		x.w.checker.checkFencing(x.a, m, x.from, d.Attempt(), arrived)
		x.settle(d, m)
	}
	return true
}

// send adds a new message for the queue x.to[i] to the transaction.
func (x *mover) send(i int) {
	m := x.w.checker.newMessage(x.to[i])
	m.tx = x.t
	if _, err := x.tx.Send(x.snds[i], m.payload()); err != nil {
		m.sent = undone
		return
	}
	x.w.ops++
	x.t.sends = append(x.t.sends, m)
}

func (x *mover) settle(d *client.Delivery, m *message) {
	if err := x.tx.Settle(d, &amqp.Accepted{}); err != nil {
		return
	}
	x.w.ops++
	h := &consumeAttempt{m: m, tx: x.t}
	m.settles = append(m.settles, h)
	x.t.settles = append(x.t.settles, h)
}

// end commits or rolls back. Sometimes it abandons the wait for the outcome.
func (x *mover) end(commit bool) {
	if commit && x.prepares {
		x.prepare()
		return
	}
	tx, t := x.tx, x.t
	x.open = true
	x.w.ops++
	kind := Rollback
	if commit {
		kind = Commit
	}
	op := x.w.checker.invoke(&t.object, x.a.name, kind)
	if commit {
		t.asked = true
		for _, m := range t.sends {
			m.begun = true
		}
		tx.Commit()
	} else {
		tx.Rollback()
	}
	finished := false
	x.k.then(&tx.Op, func() {
		if finished {
			return
		}
		finished = true
		outcome, reason := tx.Result()
		x.told(t, op, outcome, reason)
	})
	if !finished && x.w.chance(5) {
		x.a.soon(0, thinkLong, func() {
			if finished || x.ended() {
				return
			}
			finished = true
			x.w.count("commit abandoned")
			outcome, reason := tx.Abandon()
			x.told(t, op, outcome, reason)
		})
	}
	if commit && x.w.chance(5) {
		x.w.resolveSoon(t)
	}
}

func (x *mover) told(t *txn, op *Operation, outcome client.TxOutcome, reason error) {
	if outcome == client.TxUnknown {
		x.w.logf("%s: unknown: %v", t.name, reason)
	}
	x.w.checker.ended(t, op, outcome, x.a.name)
	x.tx = nil
	x.t = nil
	x.open = false
	x.think()
}

func (x *mover) holds(queue string) uint64 {
	if queue != x.from || x.r == nil || x.ended() {
		return 0
	}
	return uint64(x.r.Held())
}

func (x *mover) over() bool {
	return x.ended() || x.tx == nil && x.s.Opening.Done()
}

func (x *mover) about() string { return x.a.name + " moves" }
