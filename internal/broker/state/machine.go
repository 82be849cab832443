package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// An epoch is one period in which a node takes part in the cluster; its connections end with it. A timeline is the
// period between two restores or forced recoveries. Uptime is the cluster's second clock, which pauses while the
// cluster is down.

// Machine is the replicated state of one Raft group. It is not safe for concurrent use. The methods that only read
// belong to its View, and those that change the state to Machine itself.
type Machine struct {
	View

	handlers []handler       // by command.Kind
	next     nextState       // empty except in upgrade tests
	plan     plan            // passed from a command's check step to its change step
	decoder  command.Decoder // for the commands of a record
}

// View gives read-only access to a Machine, and may be used only between its entries. No method changes the state, and
// the caller owns the results. Slice and Browse may read messages from disk into the machine's cache.
//
// The data is in components, which the package documentation describes. A component may use only those that are listed
// before it here.
type View struct {
	writer  *writer
	entry   *entry
	cluster *clusterState
	totals  *totals

	policies *policyTable
	access   *accessControl
	clients  *clientTable
	routes   *routeTable
	branches *branchTable
	bridges  *bridgeTable
	replays  *replayTable
	crontab  *crontab

	addresses     *addressTable
	temporaries   *temporaryTable
	subscriptions *subscriptionTable
	links         *linkTable
	store         *messageStore
	deliveries    *deliveryTable
	pager         *pager

	history    *historian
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

	survey survey // see Machine.Shortage
}

// Next returns when the machine needs its next entry, even if no command arrives.
func (v *View) Next() Due {
	due := Due{
		Uptime: min(v.sessions.grace.Next(), v.links.unsettled.Next(), v.temporaries.absent.due.Next(),
			v.subscriptions.disposals.Next(), v.history.nextCut(), v.links.bypasses.Next(), v.subscriptions.pacerTimers.Next()),
		Wall: min(v.cluster.wall.fromSteady(min(v.sessions.retain.Next(), v.senders.lost.Next(), v.branches.retained.Next(),
			v.duplicates.due.Next(), v.history.byDue.Next())), v.store.nextExpiry(), v.crontab.nextWake()),
		Job: len(v.sessions.retired) > 0 || v.Jobs() > 0 || v.duplicates.overBudget() || v.history.mustShed() ||
			len(v.backlog.lookingAhead) > 0,
	}
	switch {
	case len(v.subscriptions.toDispatch) == 0:
	case v.totals.forwardsWait(): // constant ticks might achieve nothing, and would use more of the disks
		due.Uptime = min(due.Uptime, v.cluster.uptime+forwardRetry)
	default:
		due.Job = true
	}
	return due
}

// DispatchPending reports whether later log entries may deliver more messages even if no message and no credit
// arrives, because dispatch or the return of deliveries is unfinished.
func (v *View) DispatchPending() bool {
	return len(v.subscriptions.toDispatch) > 0 || len(v.links.returning) > 0
}

// Jobs counts the work that continues in later entries: returns from ended links, purges, deletions, and sweeps
// that apply changed policies.
func (v *View) Jobs() int {
	return len(v.links.returning) + len(v.subscriptions.cleanups) + len(v.jobs.sweeps)
}

// LimitSteps lowers the work that one entry may do, so that a simulation with few messages has jobs that span many
// entries. Every replica must get the same limit before it applies an entry.
func (m *Machine) LimitSteps(steps int) { m.entry.maxSteps, m.entry.minSteps = steps, steps }

// LimitCopies makes an entry postpone its further commands once its copies take that many bytes of memory. It is for
// simulations, like LimitSteps.
func (m *Machine) LimitCopies(bytes int64) { m.entry.maxShare = bytes }

// Digest returns the running hash of all changes up to the last applied entry. It is equal on all nodes at the
// same index.
func (v *View) Digest() uint64 { return v.writer.digest }

// Cluster returns the cluster's ID and timeline. ok is false before ClusterInit.
func (v *View) Cluster() (id [16]byte, timeline uint16, ok bool) {
	return v.cluster.id, v.cluster.timeline, v.cluster.bootstrapped
}

// OriginalID returns an ID of the cluster that restores and forced recoveries do not change.
func (v *View) OriginalID() [16]byte { return v.cluster.originalID() }

// Times returns the two clocks as of the last entry, in ms: wall-clock time since 1970, and cluster uptime. The
// next leader must not put lower times in its entries.
func (v *View) Times() (wall, uptime int64) { return v.cluster.wall.now, v.cluster.uptime }

// Epoch returns a node's current epoch, and the number that the next record of commands from that node must
// have. Both are 0 if the node has no epoch.
func (v *View) Epoch(id command.NodeID) (epoch command.Epoch, next uint64) {
	n := v.members.nodes[id]
	if n == nil || n.epoch == 0 {
		return 0, 0
	}
	return n.epoch, n.last + 1
}

// Nodes returns the nodes that currently have an epoch, in ascending order.
func (v *View) Nodes() []command.NodeID {
	return v.members.liveNodes()
}

// Queue describes the queue or topic with that name.
func (v *View) Queue(name string) (QueueInfo, bool) {
	a := v.addresses.byName[name]
	if a == nil {
		return QueueInfo{}, false
	}
	return v.describe(a, v.delaysOf(a)), true
}

// Queues describes all queues and topics, sorted by name.
func (v *View) Queues() []QueueInfo {
	all := make([]QueueInfo, 0, len(v.addresses.byName))
	for a := range v.addresses.order.all.From(0) {
		all = append(all, v.describe(a, v.delaysOf(a)))
	}
	return all
}

// Connections describes the open connections, sorted by ID.
func (v *View) Connections() []ConnInfo {
	all := make([]ConnInfo, 0, len(v.clients.conns))
	for _, id := range sortedKeys(v.clients.conns) {
		all = append(all, v.clients.conns[id].info())
	}
	return all
}

// HasConnection reports whether a connection is open.
func (v *View) HasConnection(id command.ConnID) bool { return v.clients.conns[id] != nil }

// Sessions counts the sessions and transaction tokens, including ended ones that are still retained.
func (v *View) Sessions() int { return len(v.sessions.byID) }

// Counters returns the cluster-wide counters.
func (v *View) Counters() Counters { return v.totals.counters }

// ordered lists the key types that sortedKeys accepts.
type ordered interface {
	~uint16 | ~uint32 | ~uint64 | ~string
}

// sortedKeys returns a map's keys in ascending order. Code that applies entries must range over these and not
// over the map, whose random order would make replicas diverge.
func sortedKeys[K ordered, V any](in map[K]V) []K {
	keys := make([]K, 0, len(in))
	for k := range in {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// takeSlot stores x in a free slot of table, or in a new one at its end, and returns the slot's index. Messages
// and deliveries refer to other objects by slot instead of by pointer, so the garbage collector need not scan
// them.
func takeSlot[T any](table *[]*T, free *[]uint32, x *T) uint32 {
	n := len(*free)
	if n == 0 {
		*table = append(*table, x)
		return uint32(len(*table) - 1)
	}
	slot := (*free)[n-1]
	*free, (*table)[slot] = (*free)[:n-1], x
	return slot
}
