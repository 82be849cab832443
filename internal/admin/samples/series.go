package samples

import (
	"encoding/binary"
	"slices"
)

// series is a few integers over time. It stores only changes, as variable-length differences, so an idle address costs
// nothing per sample and a busy one about eight bytes.
type series struct {
	// base has the values before the first change, as of sample baseAt. last has those after the last, at lastAt.
	base, last     []int64
	baseAt, lastAt uint64
	// changes has for each change: the distance in samples, a bit mask of the changed values, and their differences.
	changes []byte
}

// newSeries returns a series whose values have been zero up to and including sample at.
func newSeries(width int, at uint64) *series {
	values := make([]int64, 2*width)
	return &series{base: values[:width], last: values[width:], baseAt: at, lastAt: at}
}

// add records the values of sample at, which is later than all before.
func (s *series) add(at uint64, values []int64) {
	if slices.Equal(values, s.last) {
		return
	}
	mask := uint64(0)
	for i, v := range values {
		if v != s.last[i] {
			mask |= 1 << i
		}
	}
	s.changes = binary.AppendUvarint(binary.AppendUvarint(s.changes, at-s.lastAt), mask)
	for i, v := range values {
		if v != s.last[i] {
			s.changes = binary.AppendVarint(s.changes, v-s.last[i])
		}
	}
	copy(s.last, values)
	s.lastAt = at
}

// advance folds the changes up to and including sample to into base.
func (s *series) advance(to uint64) {
	for len(s.changes) > 0 {
		distance, n := binary.Uvarint(s.changes)
		if s.baseAt+distance > to {
			return
		}
		mask, m := binary.Uvarint(s.changes[n:])
		s.baseAt, s.changes = s.baseAt+distance, s.changes[n+m:]
		for i := range s.base {
			if mask&(1<<i) != 0 {
				difference, n := binary.Varint(s.changes)
				s.base[i], s.changes = s.base[i]+difference, s.changes[n:]
			}
		}
	}
	s.changes = nil
}

// reader returns a copy that can be advanced without changing s.
func (s *series) reader() *series {
	return &series{base: slices.Clone(s.base), baseAt: s.baseAt, changes: s.changes}
}
