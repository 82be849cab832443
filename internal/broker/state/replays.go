package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/varint"
)

// A replay sends copies from a history, in the order that their messages had in the source. It therefore only has to
// remember the last one, and does so in the entry that stores the copy. See docs/internals/administration.md.

// replayTable holds the replays, including the complete ones.
type replayTable struct {
	writer *writer
	totals *totals

	bySource map[string][]*storedReplay // each in order of ID
	order    compact.Sorted[*storedReplay]
	dirty    []*storedReplay
}

// MessageOrigin identifies a message in a queue or topic. A copy that was replayed into it has the origin of its
// original. The zero MessageOrigin comes before all others.
type MessageOrigin struct{ Incarnation, Position uint64 }

// Compare orders origins as their queue delivers them.
func (o MessageOrigin) Compare(other MessageOrigin) int {
	return cmp.Or(cmp.Compare(o.Incarnation, other.Incarnation), seqnum.Compare(o.Position, other.Position))
}

// ReplayInfo describes a replay.
type ReplayInfo struct {
	command.Replay
	command.ReplayProgress
	// ID is the log position of the command that began it.
	ID uint64
	// Began and Updated are the times of that command and of its latest progress, in ms since 1970.
	Began, Updated int64
	// Last is the last message that it has sent or skipped.
	Last MessageOrigin
}

type storedReplay struct {
	persistence
	ReplayInfo
}

// Compare orders replays by source and ID.
func (r *storedReplay) Compare(other *storedReplay) int {
	return cmp.Or(strings.Compare(r.Source, other.Source), cmp.Compare(r.ID, other.ID))
}

// cost returns the memory of a replay, in bytes.
func (r *storedReplay) cost() uint64 {
	return uint64(512 + len(r.Source) + len(r.Name) + len(r.Filter) + len(r.To) + len(r.By))
}

func (rt *replayTable) find(source string, id uint64) *storedReplay {
	all := rt.bySource[source]
	if at := slices.IndexFunc(all, func(r *storedReplay) bool { return r.ID == id }); at >= 0 {
		return all[at]
	}
	return nil
}

func (rt *replayTable) add(r *storedReplay) {
	rt.bySource[r.Source] = append(rt.bySource[r.Source], r)
	rt.order.Add(r)
	rt.totals.recordBytes += r.cost()
}

func (rt *replayTable) drop(r *storedReplay) {
	rt.bySource[r.Source] = deleteSorted(rt.bySource[r.Source], r, (*storedReplay).Compare)
	if len(rt.bySource[r.Source]) == 0 {
		delete(rt.bySource, r.Source)
	}
	rt.order.Remove(r)
	rt.totals.recordBytes -= r.cost()
	r.gone = true
	rt.mark(r)
}

func (rt *replayTable) mark(r *storedReplay) { markDirty(&rt.dirty, r, &r.persistence) }

func (rt *replayTable) flushReplays() {
	for _, r := range rt.dirty {
		rt.writer.write(&r.persistence, rt.writer.idKey(keys.Replay, r.ID), r.encode)
	}
	rt.dirty = resetList(rt.dirty)
}

func (r *storedReplay) encode(dst []byte) []byte {
	dst = putBools(command.AppendReplay(dst, &r.Replay), r.Complete)
	for _, n := range [...]uint64{r.Sent, r.Skipped, r.Last.Incarnation, r.Last.Position} {
		dst = putUint(dst, n)
	}
	return putInt(putInt(dst, r.Began), r.Updated)
}

func (m *loader) replay(k, v *varint.Reader) {
	m.replays.add(&storedReplay{persistence{stored: true}, ReplayInfo{
		ID: k.BigEndian64(), Replay: command.ReadReplay(v),
		ReplayProgress: command.ReplayProgress{Complete: v.Byte()&1 != 0, Sent: v.Uint(), Skipped: v.Uint()},
		Last:           MessageOrigin{v.Uint(), v.Uint()}, Began: v.Int(), Updated: v.Int(),
	}})
}
