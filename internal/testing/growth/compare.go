package growth

import (
	"fmt"
	"math"
	"slices"
)

const (
	// factor is how many times as many objects the large broker has, and maxRatio how many times as much work it may do.
	factor   = 10
	maxRatio = 1.5
	// repeats is how often an operation runs. The cheapest run counts, because a run may have to enlarge one of the
	// tables that the operation adds to.
	repeats = 5
)

// An operation is something whose work is measured.
type operation struct {
	name string
	// visits are the kinds of objects that it may visit one by one. The large broker has no more of those than the small
	// one. Give the reason in a comment.
	visits dimension
	// run does the operation once, with one call of broker.measure around the part that counts.
	run func(b *broker)
}

func operations() []operation { return slices.Concat(commands(), requests(), pages()) }

// Result is the work of an operation in both brokers.
type Result struct {
	name         string
	small, large uint64
	failure      any // the panic with which it has failed, or nil
}

// Bad reports whether the operation has failed, or has cost too much more in the large broker.
func (r Result) Bad() bool { return r.failure != nil || float64(r.large) > maxRatio*float64(r.small) }

// String describes the result in one line.
func (r Result) String() string {
	if r.failure != nil {
		return fmt.Sprintf("%s has failed: %v", r.name, r.failure)
	}
	return fmt.Sprintf("%s: %d, and %d beside %d times as many objects: a ratio of %.2f",
		r.name, r.small, r.large, factor, float64(r.large)/float64(max(r.small, 1)))
}

// CompareStatements measures the executed blocks of all operations, beside size objects of each kind and beside ten
// times as many. It works only in a program that was built with -cover -covermode=atomic, and not in a test binary.
func CompareStatements(size int) []Result { return compare(operations(), size, executedBlocks) }

// compare measures operations beside size objects of each kind, and beside factor times as many.
func compare(all []operation, size int, work meter) (results []Result) {
	small := newBroker(work, func(dimension) int { return size })
	large := map[dimension]*broker{}
	for _, op := range all {
		if large[op.visits] == nil {
			large[op.visits] = newBroker(work, func(d dimension) int {
				if op.visits&d != 0 {
					return size
				}
				return factor * size
			})
		}
		results = append(results, op.compare(small, large[op.visits]))
	}
	return results
}

func (op *operation) compare(small, large *broker) (r Result) {
	defer func() { r.failure = recover() }()
	r.name = op.name
	r.small = op.workIn(small)
	r.large = op.workIn(large)
	return r
}

func (op *operation) workIn(b *broker) uint64 {
	least := uint64(math.MaxUint64)
	for range repeats {
		b.running, b.measured = op.name, false
		op.run(b)
		b.check(b.measured, "nothing was measured")
		b.finishJobs()
		least = min(least, b.work)
	}
	return least
}

// measure sets b.work to the work of do.
func (b *broker) measure(do func()) {
	b.excluded, b.measuring = 0, true
	before := b.meter()
	do()
	b.work = b.meter() - before - b.excluded
	b.measuring, b.measured = false, true
}

// exclude keeps the work of do out of a measurement.
func (b *broker) exclude(do func()) {
	if !b.measuring {
		do()
		return
	}
	before := b.meter()
	do()
	b.excluded += b.meter() - before
}

// check panics unless ok is true, because an operation that fails does less work than it should.
func (b *broker) check(ok bool, why any) {
	if !ok {
		panic(fmt.Sprintf("%s: %+v", b.running, why))
	}
}
