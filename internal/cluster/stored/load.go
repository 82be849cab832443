package stored

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// Group is the ID of the only Raft group.
const Group = 0

// Layout describes the state's keys to the store: bodies may stay in the log, and messages are numbered.
func Layout() kv.Layout {
	layout := kv.Layout{Bulk: state.BulkPrefixes(Group)}
	state.NumberedKeys(Group, func(prefix []byte, keyBytes int) {
		layout.Numbered = append(layout.Numbered, kv.Numbered{Prefix: prefix, KeyBytes: keyBytes})
	})
	return layout
}

// The state machine checks for this interface at run time, and would silently store large bodies twice without
// it.
var _ state.Joiner = (*kv.Batch)(nil)

// Keys is a state on disk that can be read in key order, such as a *[kv.State].
type Keys interface {
	state.Source
	IterateRange(start, end []byte, fn func(key, value []byte) bool) error
}

// LoadMachine rebuilds the state machine from the stored keys. It skips message bodies, on which no decision
// depends. The machine reads paged-out messages from s, which must stay open while the machine is in use.
func LoadMachine(s Keys) (*state.Machine, error) { return LoadMachineWithCache(s, 0) }

// LoadMachineWithCache is LoadMachine with a value for [state.Paging.CacheBytes].
func LoadMachineWithCache(s Keys, cacheBytes uint64) (*state.Machine, error) {
	bodies, afterBodies := state.BodyRange(Group)
	return loadRanges(s, cacheBytes, [2][]byte{{Group >> 8, Group}, bodies},
		[2][]byte{afterBodies, {Group >> 8, Group + 1}})
}

// Digest returns the digest of a stored state, without loading all of it.
func Digest(s Keys) (uint64, error) {
	from, to := state.ClockRange(Group)
	m, err := loadRanges(s, 0, [2][]byte{from, to})
	if err != nil {
		return 0, err
	}
	return m.Digest(), nil
}

// loadRanges loads a state machine from the given key ranges.
func loadRanges(s Keys, cacheBytes uint64, ranges ...[2][]byte) (*state.Machine, error) {
	var err error
	keys := func(yield func(k, v []byte) bool) {
		more := true
		each := func(k, v []byte) bool { more = yield(k, v); return more }
		for _, r := range ranges {
			if err = s.IterateRange(r[0], r[1], each); err != nil || !more {
				return
			}
		}
	}
	m, loadErr := state.LoadPaged(Group, keys, state.Paging{Source: s, CacheBytes: cacheBytes})
	if err != nil {
		return nil, err
	}
	return m, MarkCorrupt(loadErr)
}

// MarkCorrupt turns a machine's failure to page messages in into corruption of the state, which a node repairs from its
// peers. It returns other errors as they are.
func MarkCorrupt(err error) error {
	if !errors.Is(err, state.ErrPageIn) || errors.Is(err, storage.ErrCorrupt) {
		return err
	}
	return storage.WithLoss(storage.LostState,
		fmt.Errorf("%w: %w; the node must not serve from it", storage.ErrCorrupt, err))
}

// CheckState loads the state of a checkpoint or backup, and compares its digest and timeline with the manifest
// m. An error means that no node can start from it.
func CheckState(m *datadir.Manifest, in *kv.State) error {
	machine, err := LoadMachine(in)
	if err != nil {
		return fmt.Errorf("%w: %w", storage.ErrFetched, err)
	}
	if sum := machine.Digest(); sum != m.Digest {
		return fmt.Errorf("%w: its digest is %016x, its manifest says %016x", storage.ErrFetched, sum, m.Digest)
	}
	if _, timeline, _ := machine.Cluster(); timeline > m.Timeline {
		return fmt.Errorf("%w: its state has timeline %d, its manifest says %d", storage.ErrFetched, timeline, m.Timeline)
	}
	return nil
}

// CheckDigest compares the digest of a fetched state with the one in its manifest.
func CheckDigest(m *datadir.Manifest, in *kv.State) error {
	sum, err := Digest(in)
	if err == nil && sum != m.Digest {
		err = fmt.Errorf("%w: its digest is %016x, its manifest says %016x", storage.ErrFetched, sum, m.Digest)
	}
	return err
}
