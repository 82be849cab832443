package state

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// Skipped identifies a log entry that was skipped instead of applied. Sum is the xxHash64 of its bytes.
type Skipped struct{ Index, Sum uint64 }

// Skips returns the skipped entries in order of index.
func (m *Machine) Skips() []Skipped { return append([]Skipped(nil), m.cluster.skips...) }

// Skip is like Apply, but for an entry that makes Apply panic. It advances the clocks and records the skip,
// which thereby enters the digest. It runs none of the entry's commands, and no timers, jobs or dispatch
// either, because the panic may have come from those.
func (m *Machine) Skip(index uint64, entry []byte, out Changes) error {
	h, _, err := command.DecodeEntry(entry)
	if err != nil {
		return fmt.Errorf("skipping entry %d: %w", index, err)
	}
	m.entry.index, m.writer.out = index, out
	m.cluster.advance(h)
	m.cluster.noteSkip(index, entry)
	m.flush()
	m.writer.out = nil
	return nil
}

func (cl *clusterState) flushSkips() {
	for _, s := range cl.skips[len(cl.skips)-cl.newSkips:] {
		cl.writer.valueBuf = binary.BigEndian.AppendUint64(cl.writer.valueBuf[:0], s.Sum)
		cl.writer.insert(cl.writer.idKey(keys.Skip, s.Index), cl.writer.valueBuf)
	}
	cl.newSkips = 0
}

// noteSkip records that an entry was skipped.
func (cl *clusterState) noteSkip(index uint64, entry []byte) {
	cl.skips = append(cl.skips, Skipped{Index: index, Sum: xxhash.Sum64(entry)})
	cl.newSkips++
}
