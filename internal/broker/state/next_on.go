//go:build nextlevel

package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/varint"
)

// nextState is the state of an artificial next feature level, for upgrade tests. It counts log entries and that
// level's only command, Census, and is stored in the clock record, which every entry writes. Every entry's
// changes therefore differ from those at the previous level. That exposes a node that follows its binary's
// level instead of the cluster's.
type nextState struct{ entries, censuses uint64 }

func (m *Machine) appendNext(v []byte) []byte {
	if m.cluster.level.number < command.Level {
		return v
	}
	m.next.entries++
	return putUint(putUint(v, m.next.entries), m.next.censuses)
}

func (m *loader) loadNext(v *varint.Reader) {
	// The last 8 bytes of the clock record are the digest.
	if m.cluster.level.number >= command.Level && v.Len() > 8 {
		m.next = nextState{v.Uint(), v.Uint()}
	}
}

// Censuses returns how many commands of the next level have been applied.
func (m *Machine) Censuses() uint64 { return m.next.censuses }

func (m *Machine) nextHandlers() []handler {
	return []handler{on(always, func(*command.Census, *plan) { m.next.censuses++ })}
}
