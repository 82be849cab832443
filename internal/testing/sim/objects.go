package sim

import (
	"fmt"
	"strings"
)

// Kind is the kind of an operation on an [Object].
type Kind uint8

// The kinds of operation on a queue, followed by those on a transaction.
const (
	Create Kind = 1 + iota
	Delete
	Purge
	Read
	Send
	Commit
	Rollback
	Decide
	Peek
)

// String returns the kind's name.
func (k Kind) String() string {
	return [...]string{"", "create", "delete", "purge", "read", "send", "commit", "rollback", "decide", "peek"}[k]
}

// Operation is one call on an object, with the answer that its caller got.
type Operation struct {
	// Client is the caller's name.
	Client string
	// Kind is the kind of call.
	Kind Kind
	// Call and Return are logical timestamps, unique within a run. Return is 0 if the caller got no answer. The
	// operation may then have taken effect at any time after Call, or never.
	Call, Return int64
	// Incarnation is that of the queue that the operation found, or 0 if there was none. Existed reports that
	// Create found the queue.
	Incarnation uint64
	Existed     bool
	// Number is how many messages Read found, or Delete and Purge removed.
	Number uint64
	// Answer is a transaction's outcome: committed, rolled-back, open or expired.
	Answer string

	void bool // it certainly had no effect and returned nothing, so the check ignores it
}

// String formats the operation as one line of a history.
func (o *Operation) String() string {
	s := fmt.Sprintf("%6d ", o.Call)
	if o.Return == 0 {
		return s + fmt.Sprintf("       %s %v: no answer", o.Client, o.Kind)
	}
	s += fmt.Sprintf("%6d %s %v: ", o.Return, o.Client, o.Kind)
	switch {
	case o.Answer != "":
		return s + o.Answer
	case o.Incarnation == 0:
		return s + "there is none"
	case o.Kind == Create && o.Existed:
		return s + fmt.Sprintf("%d was there", o.Incarnation)
	case o.Kind == Send:
		return s + "stored"
	case o.Kind == Create:
		return s + fmt.Sprintf("%d", o.Incarnation)
	}
	return s + fmt.Sprintf("%d, %d messages", o.Incarnation, o.Number)
}

// AnyIncarnation is the Incarnation of a successful Send, whose caller does not learn the real one.
const AnyIncarnation = ^uint64(0)

// Object is a queue, or the outcome of a transaction, whose history must be linearizable (K7).
type Object struct {
	// Name is the name of the queue or the transaction.
	Name string
	// Transaction is set if the object is a transaction.
	Transaction bool
	// Operations are in the order of their calls.
	Operations []*Operation
}

// String formats the whole history.
func (o *Object) String() string {
	var b strings.Builder
	for _, op := range o.Operations {
		b.WriteString("\n  ")
		b.WriteString(op.String())
	}
	return o.Name + ":" + b.String()
}

// nextMoment returns a logical timestamp that is greater than all earlier ones.
func (w *kernel) nextMoment() int64 {
	w.moments++
	return w.moments
}

// invoke records the start of an operation on an object.
func (w *checker) invoke(o *Object, who string, kind Kind) *Operation {
	op := &Operation{Client: who, Kind: kind, Call: w.nextMoment()}
	o.Operations = append(o.Operations, op)
	return op
}

// told records that an operation's caller has got its answer.
func (w *checker) told(op *Operation) {
	if op.Return == 0 && !op.void {
		op.Return = w.nextMoment()
	}
}

// object returns the history of an administered queue, and creates it on first use.
func (w *checker) object(queue string) *Object {
	o := w.queues[queue]
	if o == nil {
		o = &Object{Name: queue}
		w.queues[queue] = o
	}
	return o
}

// histories returns the objects to check for linearizability: administered queues without consumers, and
// transactions whose outcome was queried.
func (w *checker) histories() (all []*Object) {
	for _, name := range sortedKeys(w.queues) {
		if !w.churned[name] {
			all = append(all, w.queues[name])
		}
	}
	for _, t := range w.history.txs {
		for _, op := range t.object.Operations {
			if op.Kind == Peek || op.Kind == Decide {
				all = append(all, &t.object)
				break
			}
		}
	}
	for _, o := range all {
		kept := o.Operations[:0:0]
		for _, op := range o.Operations {
			if !op.void {
				kept = append(kept, op)
			}
		}
		o.Operations = kept
	}
	return all
}

// judge passes each history to Config.Judge (K7).
func (w *checker) judge() {
	if w.cfg.Judge == nil {
		return
	}
	for _, o := range w.histories() {
		w.count("K7 history")
		if no := w.cfg.Judge(o); no != "" {
			w.fail("K7", "%s", no)
		}
	}
}

// removed reports whether a message may be missing without having been consumed. It may have expired, been
// dropped by a policy, been purged or deleted, or been published to a topic.
func (w *checker) removed(m *message) bool {
	if w.mayHaveExpired(m) {
		w.count("message expired")
		return true
	}
	if isTopic(m.queue) {
		return true
	}
	if mayDrop := w.rulesOf(m.queue).mayDrop; mayDrop != nil {
		return mayDrop(m)
	}
	if !w.churned[m.queue] {
		return false
	}
	for _, op := range w.object(m.queue).Operations {
		if op.takesAway() && (op.Return == 0 || op.Return > m.call) {
			w.count("message deleted or purged")
			return true
		}
	}
	return false
}

func (o *Operation) takesAway() bool { return !o.void && (o.Kind == Delete || o.Kind == Purge) }

// checkRemoved checks that a message that was stored before its queue's deletion began is not consumed by a
// call that starts after the deletion has ended (K2).
func (w *checker) checkRemoved(m *message) {
	if !w.churned[m.queue] || m.sent != done || m.stored == 0 {
		return
	}
	for _, op := range w.object(m.queue).Operations {
		if op.void || op.Kind != Delete || op.Return == 0 || op.Incarnation == 0 || op.Call < m.stored {
			continue
		}
		for _, h := range m.settles {
			if h.result == done && h.call > op.Return {
				w.fail("K2", "%s: consumed behind the deletion of its queue (%v)", m.about(), op)
			}
		}
	}
}

// checkConserved balances the counts of a queue that is deleted and purged. Each stored message must have been
// consumed, removed or drained exactly once (K1, K3).
func (w *checker) checkConserved(queue string) {
	var stored, perhapsStored, consumed, perhapsConsumed, removed uint64
	for _, m := range w.history.list {
		if m.queue != queue {
			continue
		}
		switch {
		case m.sent == done:
			stored++
		case m.sent == pending && m.begun:
			perhapsStored++
		}
		gone, perhaps := m.drained > 0, false
		for _, h := range m.settles {
			gone = gone || h.result == done && !h.rejected
			perhaps = perhaps || h.result == pending
		}
		switch {
		case gone:
			consumed++
		case perhaps:
			perhapsConsumed++
		}
	}
	answered := true
	for _, op := range w.object(queue).Operations {
		if op.takesAway() {
			removed += op.Number
			answered = answered && op.Return != 0
		}
	}
	w.count("deleted queue added up")
	switch {
	case consumed+removed > stored+perhapsStored:
		w.fail("K3", "%s: %d were stored, perhaps %d more, but %d consumed and %d removed", queue, stored, perhapsStored, consumed, removed)
	case answered && stored > consumed+perhapsConsumed+removed:
		w.fail("K1", "%s: %d were stored, but only %d consumed, perhaps %d more, and %d removed", queue, stored, consumed, perhapsConsumed, removed)
	}
}
