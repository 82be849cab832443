// Package fairqueue decides in which order the work of a node's connections enters the log, and how much of it at a
// time. Nothing can be overtaken in the log, so the work of busy connections waits here instead. The package reads no
// clock, and no type is safe for concurrent use.
package fairqueue

import "container/heap"

// Queue holds the flows that have work waiting, and gives each an equal share of the bytes. It is self-clocked fair
// queueing (Golestani 1994). A flow is in the queue at most once, with its next piece of work. The zero value is empty.
type Queue[Flow any] struct {
	turns   turns[Flow]
	clock   uint64 // counts bytes: the finish of the last turn
	horizon uint64 // the clock by which all expected work has had its turns
	added   uint64
}

type turn[Flow any] struct {
	flow   Flow
	finish uint64
	order  uint64 // decides between equal finishes
}

// Len returns the number of flows.
func (q *Queue[Flow]) Len() int { return len(q.turns) }

// Push adds a flow whose next piece of work has the given size in bytes.
func (q *Queue[Flow]) Push(flow Flow, size int) {
	q.added++
	heap.Push(&q.turns, turn[Flow]{flow, q.clock + uint64(size), q.added})
}

// Expect notes that a flow has that many bytes waiting in all.
func (q *Queue[Flow]) Expect(bytes int) { q.horizon = max(q.horizon, q.clock+uint64(bytes)) }

// PushLast adds a flow whose turn comes after all work that is expected so far, and after earlier calls of PushLast.
func (q *Queue[Flow]) PushLast(flow Flow) { q.Push(flow, int(max(q.horizon, q.clock)-q.clock)+1) }

// Pop removes the flow whose turn it is. The queue must not be empty.
func (q *Queue[Flow]) Pop() Flow {
	next := q.turns[0]
	heap.Pop(&q.turns)
	q.clock = next.finish
	return next.flow
}

// turns implements heap.Interface.
type turns[Flow any] []turn[Flow]

func (t *turns[Flow]) Len() int      { return len(*t) }
func (t *turns[Flow]) Swap(i, j int) { (*t)[i], (*t)[j] = (*t)[j], (*t)[i] }

func (t *turns[Flow]) Less(i, j int) bool {
	a, b := &(*t)[i], &(*t)[j]
	return a.finish < b.finish || (a.finish == b.finish && a.order < b.order)
}

func (t *turns[Flow]) Push(x any) {
	next, _ := x.(turn[Flow])
	*t = append(*t, next)
}

func (t *turns[Flow]) Pop() any {
	last := len(*t) - 1
	(*t)[last] = turn[Flow]{}
	*t = (*t)[:last]
	return nil
}
