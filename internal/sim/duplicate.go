package sim

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/client"
)

// repeated is a queue whose messages have duplicate ids, and are all sent more than once.
const repeated = "repeated"

// repeater sends a list of messages under their duplicate ids, by themselves and in transactions, beside another that sends the same list (C9, the second kind).
// It keeps no book: started again, it begins somewhere before where it was. Each message is stored once (K3), and is there as soon as anybody was told so,
// though a transaction with its id was rolled back before (K1).
type repeater struct {
	*goClient // its present life
	name      string
	list      []*message // shared
	at        int        // what it sends next
	snd       *client.Sender
	open      bool // an answer is due
}

// startRepeaters starts two of them, and a consumer: an id is remembered when its message has gone.
func (w *workload) startRepeaters() {
	w.private = append(w.private, repeated)
	list := make([]*message, 30)
	for i := range list {
		list[i] = w.checker.newMessage(repeated)
		list[i].unique = true
	}
	for i := range 2 {
		x := &repeater{name: fmt.Sprintf("repeater%d", i), list: list}
		x.live(w)
		w.jobs = append(w.jobs, x)
	}
	w.jobs = append(w.jobs, w.newConsumer("repeated-reader", repeated, len(list)/2))
}

// live begins a life of the process, and plans its end.
func (x *repeater) live(w *workload) {
	x.open, x.at = false, w.rng.IntN(x.at+1)
	x.goClient = w.newGoClient(x.name, w.chance(30), func() {
		x.snd = x.s.NewSender(repeated, "")
		x.think()
	})
	w.after(w.between(time.Second, 8*time.Second), func() {
		if !w.winding {
			x.a.die(w.chance(30))
			x.live(w)
		}
	})
}

func (x *repeater) think() {
	x.open = false
	x.a.soon(0, 2*x.pace, func() {
		switch {
		case x.at == len(x.list) || x.w.winding || x.ended():
		case x.w.chance(50):
			x.send(x.list[x.at])
		default:
			x.transact(x.list[x.at:min(len(x.list), x.at+1+x.w.rng.IntN(3))])
		}
	})
}

func (x *repeater) send(m *message) {
	x.w.ops++
	x.open, m.begun = true, true
	op := x.snd.Send(m.payload())
	x.k.then(&op.Op, func() {
		if op.Err() == nil {
			x.stored(m)
		}
		x.think()
	})
}

// transact sends some in a transaction; what it rolls back it sends again.
func (x *repeater) transact(some []*message) {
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

// stored notes that it was told so of the next ones of its list.
func (x *repeater) stored(some ...*message) {
	for _, m := range some {
		if m.sent == done {
			x.w.count("duplicate accepted")
		}
		m.sent = done
		x.at++
	}
}

func (x *repeater) over() bool    { return x.ended() || !x.open && x.s.Opening.Done() }
func (x *repeater) about() string { return x.name + " repeats" }
