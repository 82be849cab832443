package replay

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state"
)

// A history is in the order in which its messages left, and a replay is in the order of their queue. This file sorts
// any number of records in little memory. It keeps only a summary of each span of the history, and reads a span again
// when its turn comes. The two orders are usually close, so most spans are read once more.

// sortedAtOnce is how many records order sorts at a time.
const sortedAtOnce = 16 << 10

// item is what order needs of a state.ReplayCandidate.
type item struct {
	origin         state.MessageOrigin
	work, position uint64
}

// compare puts first, among the records of one message, the one to send. That is the one with the newest IDs, because
// an inbox may have the older ones from the very work that was to be done again.
func (x item) compare(y item) int {
	return cmp.Or(x.origin.Compare(y.origin), cmp.Compare(y.work, x.work), cmp.Compare(y.position, x.position))
}

// span summarises the selected records from the position from, and before to.
type span struct {
	from, to        uint64
	lowest, highest state.MessageOrigin
}

// order yields the selected records of a history by origin, one for each message.
type order struct {
	// read returns the selected records that the history still has between two positions.
	read  func(from, to uint64) ([]item, error)
	limit int // see sortedAtOnce
	spans []span
}

// add notes a span with these records, which are in the order of the history.
func (o *order) add(items []item) {
	if len(items) > 0 {
		o.spans = append(o.spans, span{
			from: items[0].position, to: items[len(items)-1].position + 1,
			lowest: slices.MinFunc(items, item.compare).origin, highest: slices.MaxFunc(items, item.compare).origin,
		})
	}
}

// each calls fn with successive batches of the messages that come after an origin.
func (o *order) each(after state.MessageOrigin, fn func([]item) error) error {
	spans := slices.Clone(o.spans)
	for {
		spans = slices.DeleteFunc(spans, func(s span) bool { return s.highest.Compare(after) <= 0 })
		batch, err := o.next(spans, after)
		if err != nil || len(batch) == 0 {
			return err
		}
		after = batch[len(batch)-1].origin
		if err := fn(batch); err != nil {
			return err
		}
	}
}

// next returns the first messages after an origin. It reorders spans, and raises the lowest origins that it has passed.
func (o *order) next(spans []span, after state.MessageOrigin) ([]item, error) {
	slices.SortFunc(spans, func(a, b span) int { return a.lowest.Compare(b.lowest) })
	var batch []item
	var enough *state.MessageOrigin // the batch is full without any later message
	for i := range spans {
		if enough != nil && spans[i].lowest.Compare(*enough) > 0 {
			break
		}
		items, err := o.read(spans[i].from, spans[i].to)
		if err != nil {
			return nil, err
		}
		items = slices.DeleteFunc(items, func(x item) bool { return x.origin.Compare(after) <= 0 })
		if len(items) > 0 {
			spans[i].lowest = slices.MinFunc(items, item.compare).origin
		}
		batch = append(batch, items...)
		if len(batch) > o.limit+o.limit/4 {
			batch = o.firstOf(batch)
			if len(batch) == o.limit {
				enough = new(batch[o.limit-1].origin)
			}
		}
	}
	return o.firstOf(batch), nil
}

func (o *order) firstOf(items []item) []item {
	slices.SortFunc(items, item.compare)
	items = slices.CompactFunc(items, func(a, b item) bool { return a.origin == b.origin })
	return items[:min(len(items), o.limit)]
}
