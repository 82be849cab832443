package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Machine is the replicated state of one group. It isn't safe for concurrent use: one goroutine owns it.
//
// Its data is in its parts, which the package documentation describes. A part may use only parts that are listed
// before it here.
type Machine struct {
	writer  *writer
	entry   *entry
	cluster *clusterState
	totals  *totals

	policies  *policyTable
	access    *accessControl
	clients   *clientTable
	branches  *branchTable
	addresses *addressTable
	links     *linkTable
	store     *messageStore

	backlog    *backlog
	duplicates *duplicateTable
	admission  *admission
	dispatcher *dispatcher
	senders    *senderTable
	jobs       *jobs

	endpoints    *endpoints
	catalog      *catalog
	sessions     *sessionTable
	transactions *transactions
	members      *membership
	operator     *operator
	meter        *memoryMeter

	next    nextState
	plan    plan            // from check to change
	decoder command.Decoder // of records
	inner   command.Decoder // of commands that came in parts
}

// Next is when the machine wants the next entry.
func (m *Machine) Next() Due {
	return Due{
		Running: min(m.sessions.grace.next(), m.links.unsettled.next(), m.addresses.absences.due.next()),
		Civil: min(m.cluster.civil.due(min(m.sessions.retain.next(), m.senders.lost.next(), m.branches.retained.next(),
			m.duplicates.due.next())), m.store.nextExpiry()),
		Job: len(m.sessions.retired) > 0 || m.Jobs() > 0 || len(m.addresses.touched) > 0 || m.duplicates.crowded(),
	}
}

// Owes says that messages which wait may still go to links with an allowance, in later entries.
func (m *Machine) Owes() bool { return len(m.addresses.touched) > 0 || len(m.links.ending) > 0 }

// Jobs counts what goes on in later entries [4.2]: returns of ended links, purges, deletions and sweeps.
func (m *Machine) Jobs() int {
	return len(m.links.ending) + len(m.addresses.working) + len(m.jobs.sweeps)
}

// Digest is the running hash over all changes up to the last entry applied [7.2].
func (m *Machine) Digest() uint64 { return m.writer.digest }

// Cluster is the cluster's identity and history; ok is false before ClusterInit.
func (m *Machine) Cluster() (id [16]byte, history uint16, ok bool) {
	return m.cluster.id, m.cluster.history, m.cluster.founded
}

// Times are the stamps of the last entry, in ms: civil since 1970, running since the
// cluster began. The next leader's stamps must not be lower.
func (m *Machine) Times() (civil, running int64) { return m.cluster.civil.now, m.cluster.running }

// Epoch is the node's present epoch and the number that its next record must have.
// Zero epoch: the node has none now.
func (m *Machine) Epoch(id command.NodeID) (epoch command.Epoch, next uint64) {
	n := m.members.nodes[id]
	if n == nil || n.epoch == 0 {
		return 0, 0
	}
	return n.epoch, n.last + 1
}

// Nodes lists the nodes that have an epoch now, ascending.
func (m *Machine) Nodes() []command.NodeID {
	return m.members.liveNodes()
}

// Queue is the queue of that name.
func (m *Machine) Queue(name string) (QueueInfo, bool) {
	a := m.addresses.byName[name]
	if a == nil {
		return QueueInfo{}, false
	}
	return a.info(), true
}

// Queues lists all queues by name.
func (m *Machine) Queues() []QueueInfo {
	all := make([]QueueInfo, 0, len(m.addresses.byName))
	for _, name := range sortedKeys(m.addresses.byName) {
		all = append(all, m.addresses.byName[name].info())
	}
	return all
}

// Connections lists the live connections by id.
func (m *Machine) Connections() []ConnInfo {
	all := make([]ConnInfo, 0, len(m.clients.conns))
	for _, id := range sortedKeys(m.clients.conns) {
		all = append(all, m.clients.conns[id].info())
	}
	return all
}

// Sessions counts sessions and tokens, ended ones that are still retained included.
func (m *Machine) Sessions() int { return len(m.sessions.byID) }

// Counters are the machine's sums.
func (m *Machine) Counters() Counters { return m.totals.counters }

// ordered is what keys of the machine's maps are made of.
type ordered interface {
	~uint16 | ~uint32 | ~uint64 | ~string
}

// sortedKeys is the one way in which this package walks over a map [4.3].
func sortedKeys[K ordered, V any](in map[K]V) []K {
	keys := make([]K, 0, len(in))
	for k := range in {
		keys = append(keys, k)
	}
	if !mutant.On(mutant.MapOrder) {
		slices.Sort(keys)
	}
	return keys
}
