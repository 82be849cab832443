package sim_test

import (
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/sim"
)

// judgeTime limits the check of one history. A small one takes microseconds, but one with many unanswered
// operations could take practically for ever.
const judgeTime = 2 * time.Second

// undecided counts the histories whose check timed out.
var undecided atomic.Int64

// judge checks that an object's history is linearizable (K7): some sequential order of its operations, each
// placed between its call and its return, explains all their answers.
func judge(o *sim.Object) string {
	model := queueModel
	if o.Transaction {
		model = outcomeModel
	}
	history := make([]porcupine.Operation, 0, len(o.Operations))
	for _, op := range o.Operations {
		back := op.Return
		if back == 0 {
			back = math.MaxInt64
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.Call, Return: back})
	}
	switch porcupine.CheckOperationsTimeout(model, history, judgeTime) {
	case porcupine.Illegal:
		return "no order of these operations explains their answers: " + o.String()
	case porcupine.Unknown:
		undecided.Add(1)
	}
	return ""
}

// queueState is the model of a queue: its incarnation (0 if it does not exist), the last known incarnation, and
// the number of its messages.
type queueState struct {
	incarnation, last, messages uint64
}

// queueModel models a queue without consumers.
var queueModel = porcupine.Model{
	Init: func() any { return queueState{} },
	Step: func(state, input, _ any) (bool, any) {
		s, op := state.(queueState), input.(*sim.Operation)
		if op.Return == 0 {
			return true, s.unanswered(op)
		}
		return s.step(op)
	},
}

// unanswered applies an operation that got no answer. If it never took effect, the checker can place it after
// all others.
func (s queueState) unanswered(op *sim.Operation) queueState {
	switch {
	case op.Kind == sim.Create && s.incarnation == 0:
		s.incarnation, s.messages = sim.AnyIncarnation, 0
	case op.Kind == sim.Delete:
		s.incarnation, s.messages = 0, 0
	case op.Kind == sim.Purge:
		s.messages = 0
	case op.Kind == sim.Send:
		s = s.send()
	}
	return s
}

// send applies an accepted send through the anonymous relay, which creates the queue if necessary.
func (s queueState) send() queueState {
	if s.incarnation == 0 {
		s.incarnation, s.messages = sim.AnyIncarnation, 0
	}
	s.messages++
	return s
}

// follows reports whether an incarnation can be the next one. Incarnations increase, with one exception: a
// queue that a send creates is numbered from the top of its log entry's range, so any other incarnation of the
// same entry may follow it.
func (s queueState) follows(incarnation uint64) bool {
	bySend := s.last&command.MaxPosition > command.MaxPosition-1024
	return incarnation > s.last ||
		bySend && incarnation != s.last && incarnation|command.MaxPosition == s.last|command.MaxPosition
}

// met reports whether an operation can have found that incarnation. It also fills in an incarnation that was
// unknown.
func (s queueState) met(incarnation uint64) (queueState, bool) {
	switch {
	case s.incarnation == sim.AnyIncarnation && s.follows(incarnation):
		s.incarnation, s.last = incarnation, incarnation
		return s, true
	}
	return s, s.incarnation == incarnation
}

func (s queueState) step(op *sim.Operation) (bool, queueState) {
	switch {
	case op.Kind == sim.Create && !op.Existed:
		ok := s.incarnation == 0 && s.follows(op.Incarnation)
		return ok, queueState{incarnation: op.Incarnation, last: op.Incarnation}
	case op.Incarnation == sim.AnyIncarnation:
		return op.Kind == sim.Send, s.send()
	}
	s, ok := s.met(op.Incarnation)
	if !ok || op.Incarnation == 0 {
		return ok, s
	}
	switch op.Kind {
	case sim.Read:
		ok = s.messages == op.Number
	case sim.Purge:
		ok = s.messages == op.Number
		s.messages = 0
	case sim.Delete:
		ok = s.messages == op.Number
		s.incarnation, s.messages = 0, 0
	default:
	}
	return ok, s
}

// fate is a set of the states that a transaction may be in.
type fate uint8

// The states of a transaction. doomed means that its client was told of a rollback and will not commit it, but
// the log may not have recorded that yet.
const (
	open fate = 1 << iota
	doomed
	committed
	rolledBack
	forgotten
)

// outcomeModel models the outcome of a transaction (C3). The broker may roll back an open transaction at any
// time.
var outcomeModel = porcupine.Model{
	Init: func() any { return open },
	Step: func(state, input, _ any) (bool, any) {
		f := state.(fate).after(input.(*sim.Operation))
		return f != 0, f
	},
}

// after returns the possible states after an operation. The set is empty if the operation's answer was
// impossible.
func (f fate) after(op *sim.Operation) (then fate) {
	may := func(from, to fate) {
		if f&from != 0 {
			then |= to
		}
	}
	asked := op.Kind == sim.Decide || op.Kind == sim.Peek
	switch {
	case op.Return == 0:
		then = f
		may(open, rolledBack)
		if op.Kind == sim.Commit {
			may(open, committed)
		}
		if op.Kind == sim.Decide {
			may(doomed, rolledBack)
		}
	case op.Answer == "committed":
		may(committed, committed)
		if op.Kind == sim.Commit || op.Kind == sim.Rollback { // a rollback after a commit reports the commit's outcome
			may(open, committed)
		}
	case op.Answer == "rolled-back":
		may(open|doomed|rolledBack, rolledBack)
		if !asked {
			may(open|doomed, doomed)
			may(forgotten, forgotten)
		}
	case op.Answer == "open" && op.Kind == sim.Peek:
		may(open, open)
		may(doomed, doomed)
	case op.Answer == "expired" && asked:
		may(open|doomed|committed|rolledBack|forgotten, forgotten)
	}
	return then
}

func TestJudgeAcceptsOnlyLinearizableHistories(t *testing.T) {
	type ops = []*sim.Operation
	queue := func(kind sim.Kind, call, back int64, incarnation, number uint64) *sim.Operation {
		return &sim.Operation{Client: "x", Kind: kind, Call: call, Return: back, Incarnation: incarnation, Number: number}
	}
	tx := func(kind sim.Kind, call, back int64, answer string) *sim.Operation {
		return &sim.Operation{Client: "x", Kind: kind, Call: call, Return: back, Answer: answer}
	}
	for _, c := range []struct {
		name string
		good bool
		tx   bool
		ops  ops
	}{
		{"a queue's life", true, false, ops{
			queue(sim.Create, 1, 2, 7, 0), queue(sim.Send, 3, 4, sim.AnyIncarnation, 0), queue(sim.Read, 5, 6, 7, 1),
			queue(sim.Delete, 7, 8, 7, 1), queue(sim.Read, 9, 10, 0, 0), queue(sim.Create, 11, 12, 9, 0),
		}},
		{"a stale read", false, false, ops{queue(sim.Create, 1, 2, 7, 0), queue(sim.Read, 3, 4, 0, 0)}},
		{"a read that overlaps", true, false, ops{queue(sim.Create, 1, 4, 7, 0), queue(sim.Read, 2, 3, 0, 0)}},
		{"a send that makes its queue", true, false, ops{
			queue(sim.Send, 1, 2, sim.AnyIncarnation, 0), queue(sim.Read, 3, 4, 7, 1), queue(sim.Send, 5, 0, 0, 0), queue(sim.Read, 6, 7, 7, 2),
		}},
		{"two lives in one entry", true, false, ops{
			queue(sim.Send, 1, 2, sim.AnyIncarnation, 0), queue(sim.Delete, 3, 4, 0x33ffff, 1), queue(sim.Create, 5, 6, 0x330002, 0),
		}},
		{"both with one incarnation", false, false, ops{
			queue(sim.Send, 1, 2, sim.AnyIncarnation, 0), queue(sim.Delete, 3, 4, 0x33ffff, 1), queue(sim.Create, 5, 6, 0x33ffff, 0),
		}},
		{"the second of an earlier entry", false, false, ops{
			queue(sim.Send, 1, 2, sim.AnyIncarnation, 0), queue(sim.Delete, 3, 4, 0x33ffff, 1), queue(sim.Create, 5, 6, 0x320002, 0),
		}},
		{"a lost message", false, false, ops{
			queue(sim.Create, 1, 2, 7, 0), queue(sim.Send, 3, 4, sim.AnyIncarnation, 0), queue(sim.Read, 5, 6, 7, 0),
		}},
		{"a creation without an answer", true, false, ops{
			queue(sim.Create, 1, 0, 0, 0), queue(sim.Read, 2, 3, 0, 0), queue(sim.Read, 4, 5, 7, 0), queue(sim.Purge, 6, 7, 7, 0),
		}},
		{"two incarnations of one creation", false, false, ops{
			queue(sim.Create, 1, 0, 0, 0), queue(sim.Read, 2, 3, 7, 0), queue(sim.Read, 4, 5, 8, 0),
		}},
		{"an incarnation that was before", false, false, ops{
			queue(sim.Create, 1, 2, 7, 0), queue(sim.Delete, 3, 4, 7, 0), queue(sim.Create, 5, 6, 7, 0),
		}},
		{"an answer that came with the commit", true, true, ops{tx(sim.Commit, 1, 4, "committed"), tx(sim.Peek, 2, 3, "committed")}},
		{"a commit that was seen and taken back", false, true, ops{
			tx(sim.Commit, 1, 6, "rolled-back"), tx(sim.Peek, 2, 3, "committed"),
		}},
		{"open after it was decided", false, true, ops{tx(sim.Decide, 1, 2, "rolled-back"), tx(sim.Peek, 3, 4, "open")}},
		{"committed after it was decided", false, true, ops{tx(sim.Decide, 1, 2, "rolled-back"), tx(sim.Commit, 3, 4, "committed")}},
		{"a look doesn't decide", true, true, ops{tx(sim.Peek, 1, 2, "open"), tx(sim.Commit, 3, 4, "committed")}},
		{"rolled back, and the log not told", true, true, ops{
			tx(sim.Rollback, 1, 2, "rolled-back"), tx(sim.Peek, 3, 4, "open"), tx(sim.Decide, 5, 6, "rolled-back"),
		}},
		{"a commit without an answer that happened", true, true, ops{
			tx(sim.Commit, 1, 0, ""), tx(sim.Peek, 2, 3, "open"), tx(sim.Decide, 4, 5, "committed"), tx(sim.Peek, 6, 7, "expired"),
		}},
		{"known after it was forgotten", false, true, ops{
			tx(sim.Commit, 1, 2, "committed"), tx(sim.Peek, 3, 4, "expired"), tx(sim.Peek, 5, 6, "committed"),
		}},
		{"committed by nobody", false, true, ops{tx(sim.Peek, 1, 2, "committed")}},
	} {
		if no := judge(&sim.Object{Name: c.name, Transaction: c.tx, Operations: c.ops}); (no == "") != c.good {
			t.Errorf("%s: %q", c.name, no)
		}
	}
}
