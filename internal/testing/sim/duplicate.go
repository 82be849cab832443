package sim

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/client"
)

// repeated is a queue whose messages have duplicate IDs and are all sent more than once.
const repeated = "repeated"

// awaited is a topic to which an outbox sends before it has a durable subscription.
const awaited = "topic://awaited"

// duplicateSender sends a list of messages with duplicate IDs, in transactions and outside them, while a second
// one sends the same list (C9). It does not persist its position, so after a restart it begins at an earlier
// one.
//
// Each message must be stored only once (K3). It must be stored as soon as either sender is told so, even if an
// earlier transaction with its ID was rolled back (K1). A message that reuses an earlier one's ID must become one dead
// letter instead.
type duplicateSender struct {
	*goClient // the current incarnation of the process
	name      string
	list      []*message // shared by both senders
	at        int        // the index of the next message to send
	snd       *client.Sender
	open      bool // an operation has no answer yet
}

// startDuplicateSenders starts two senders and a consumer. The consumer shows that an ID is remembered after
// its message is gone.
func (w *workload) startDuplicateSenders() {
	w.private = append(w.private, repeated)
	list := make([]*message, 30)
	for i := range list {
		list[i] = w.checker.newMessage(repeated)
		list[i].unique = true
		if i%5 == 4 && w.knobs.firstLevel == 0 {
			list[i].usedID = list[i-1-i%3].id
		}
	}
	for i := range 2 {
		x := &duplicateSender{name: fmt.Sprintf("repeater%d", i), list: list}
		x.start(w)
		w.jobs = append(w.jobs, x)
	}
	w.jobs = append(w.jobs, w.newConsumer("repeated-reader", repeated, len(list)/2))
}

// startOutbox starts a relay, a live listener and, later, a durable subscriber. That must get every message (C33).
func (w *workload) startOutbox() {
	x := &duplicateSender{name: "relay", list: make([]*message, 10)}
	for i := range x.list {
		x.list[i] = w.checker.newMessage(awaited)
		x.list[i].unique, x.list[i].outbox = true, true
	}
	x.start(w)
	live := w.checker.newSubscription(subscription{container: "live", pattern: awaited})
	w.jobs = append(w.jobs, x, w.newSubscriber("live", live))
	late := w.checker.newSubscription(subscription{
		name: "late", container: "late", pattern: awaited, durable: true, shared: true,
	})
	w.after(w.between(time.Second, 3*time.Second), func() {
		if !w.windingDown {
			w.jobs = append(w.jobs, w.newSubscriber("late", late))
		}
	})
}

// checkUsedID checks that a message with another one's duplicate ID was only ever a dead letter (C9).
func (w *checker) checkUsedID(m *message) {
	if m.usedID == "" || m.seen == 0 {
		return
	}
	w.count("used ID: dead letter")
	if !m.dead || len(m.settles) > 0 {
		w.fail("K2", "%s: it has the duplicate ID of %s, and reached the queue", m.about(), m.usedID)
	}
}

// start starts an incarnation of the process, and schedules its crash.
func (x *duplicateSender) start(w *workload) {
	x.open, x.at = false, w.rng.IntN(x.at+1)
	x.goClient = w.newGoClient(x.name, w.chance(30), func() {
		x.snd = x.s.NewSender(x.list[0].queue, "")
		x.think()
	})
	w.after(w.between(time.Second, 8*time.Second), func() {
		if !w.windingDown {
			x.a.die(w.chance(30))
			x.start(w)
		}
	})
}

func (x *duplicateSender) think() {
	x.open = false
	x.a.soon(0, 2*x.pace, func() {
		switch {
		case x.at == len(x.list) || x.w.windingDown || x.ended():
		case x.w.chance(50):
			x.send(x.list[x.at])
		default:
			x.transact(x.list[x.at:min(len(x.list), x.at+1+x.w.rng.IntN(3))])
		}
	})
}

func (x *duplicateSender) send(m *message) {
	x.w.ops++
	x.open, m.begun = true, true
	op := x.snd.Send(m.payload())
	x.k.then(&op.Op, func() {
		if op.Err() == nil {
			x.stored(m)
		} else if m.outbox {
			x.w.count("outbox: send refused")
		}
		x.think()
	})
}

// transact sends the messages in a transaction. After a rollback, they are sent again.
func (x *duplicateSender) transact(some []*message) {
	tx, err := x.s.Begin()
	if err != nil {
		x.think()
		return
	}
	x.open = true
	commit := x.w.chance(70)
	for _, m := range some {
		x.w.ops++
		_, err := tx.Send(x.snd, m.payload())
		commit = commit && err == nil
	}
	if commit {
		for _, m := range some {
			m.begun = true
		}
		tx.Commit()
	} else {
		x.w.count("duplicate id rolled back")
		tx.Rollback()
	}
	x.k.then(&tx.Op, func() {
		if outcome, _ := tx.Result(); outcome == client.TxCommitted {
			x.stored(some...)
		}
		x.think()
	})
}

// stored records that the next messages of the list were reported as stored.
func (x *duplicateSender) stored(some ...*message) {
	for _, m := range some {
		if m.sent == done {
			x.w.count("duplicate accepted")
		}
		m.sent = done
		x.at++
	}
}

func (x *duplicateSender) over() bool    { return x.ended() || !x.open && x.s.Opening.Done() }
func (x *duplicateSender) about() string { return x.name + " repeats" }
