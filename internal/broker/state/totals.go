package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Memory is not measured but computed from fixed costs, so that all nodes get the same figure and refuse the same
// sends. The budget is the amount of state that the smallest node has memory for.

// totals holds the sums that all components add to, and decides whether there is capacity for another send.
type totals struct {
	cluster *clusterState

	counters Counters
	traffic  Traffic
	// deadFrom has the addresses of the latest dead letters, by their count. It is not stored.
	deadFrom [64]string
	// recordBytes is the memory cost of the records that memoryUsed does not count itself: messages' added
	// annotations, settlement results, transaction outcomes, prepared transactions, refusals of numbered sends
	// and remembered message-ids.
	recordBytes uint64
	partBytes   uint64   // size of the large commands whose last part has not arrived
	indexBytes  uint64   // memory cost of the indexes of messages for selectors, and of groups.passed
	filterBytes uint64   // memory cost of the selectors of links and subscriptions
	groupsKnown int      // number of message groups with an owner, in all subscriptions
	sortedAhead uint64   // number of messages in the turns of all subscriptions
	dueRetries  uint64   // number of due retries, in all subscriptions
	paces       uint64   // number of paces, in all pacers
	copied      uint64   // bytes that copies and forwards have ever written to the store
	overdraft   uint64   // bytes that subscriptions have copied since forwards began to wait
	capacity    capacity // as of the end of the last entry
	leftovers   leftoverTotals
	// meter computes the memory in use, which depends on nearly all components. totals is below those
	// components, so it reaches the meter through an interface. This is the only upward reference.
	meter interface{ memoryUsed() uint64 }
}

// The memory cost of each kind of object in bytes, as counted against the budget. The values approximate real
// memory use. They decide which sends are refused, so changing one needs a new feature level.
const (
	messageCost  = 56
	chunkCost    = 336
	pageCost     = 224 // of a chunk that is paged out, below feature level 5
	cellCost     = 40
	deliveryCost = 96
	movedCost    = 72
	overlayCost  = 80 // plus its bytes
	resultCost   = 96
	outcomeCost  = 64 // plus the text of a reason that has no code
	refusalCost  = 256
	queueCost    = 1152
	linkCost     = 768
	filterCost   = 16 // for each byte of a selector's parsed form
	expiryCost   = 32
	groupCost    = 256
	dueRetryCost = 48  // of its place in retries.line
	passedCost   = 320 // of a group in groups.passed
	lifetimeCost = 48
	payerCost    = 32 // of a message that counts against a quota
	backoffCost  = 16 // in addition to its timer

	// What is left of paged-out records from feature level 5 on. A chunk's summary is charged for alarms and for its
	// place in the sets of a queue from the start, so that a backlog costs no more when its messages fail.
	summaryCost    = 512
	shareCost      = 64
	alarmCost      = 128 // of a share
	pagedValueCost = 16

	sortedAheadCost = 32 // of a message in a subscription's turns

	pacerCost = 1024
	paceCost  = 320 // with its group, which may have no owner

	historyCost      = 2048
	historyChunkCost = 256 // in place of summaryCost, because records have no timers or deliveries

	subscriptionCost  = 1024
	topicDeliveryCost = 48 // in addition to deliveryCost
	bodyRefCost       = 64 // see bodyRefs.cost
	valueCost         = 96 // of a message that is the newest with its last value
	policyCost        = 1024
	connCost          = 1024
	sessionCost       = 1024
	streamCost        = 512
	windowCost        = 512
	storedIDCost      = 32

	duplicateWindowCost = 512
	duplicateCost       = 144 // more than the average, because a hash map may grow early, depending on its random seed
	oldDuplicateCost    = 128 // below feature level 3
	branchCost          = 512 // plus its xid and container ID
	operationCost       = 96  // of a branch's operation, plus its bytes
	userCost            = 1024
)

// capacity combines the nodes' reports of disk space and memory.
type capacity struct {
	disk   command.Capacity
	tight  bool   // some node that is up, even a standby, has a disk that is tight or worse
	budget uint64 // bytes of state that every node has memory for, or 0 if none has reported
	// copyLimit is how far totals.copied may rise, or 0 for no limit.
	copyLimit uint64
}

// lowShare is the percentage of the budget from which memory counts as low.
const lowShare = 80

// Capacity returns the status of the cluster's disk space or memory, whichever is worse.
func (v *View) Capacity() command.Capacity {
	return max(v.totals.capacity.disk, v.totals.memoryStatus())
}

// memoryStatus compares the memory in use with the budget.
func (tt *totals) memoryStatus() command.Capacity {
	switch used, budget := tt.meter.memoryUsed(), tt.capacity.budget; {
	case budget == 0 || used < budget/100*lowShare:
		return command.CapacityOK
	case used < budget:
		return command.CapacityLow
	}
	return command.CapacityFull
}

// checkCapacity refuses a send if the cluster's disks or memory are full.
func (tt *totals) checkCapacity() *command.Refusal {
	switch {
	case tt.capacity.disk == command.CapacityFull:
		return tt.cluster.storedRefusal(command.CondLimit, textDisksFull)
	case tt.memoryStatus() != command.CapacityFull:
		return nil
	case tt.cluster.has(command.LeftoverAllowance) && tt.blamesLeftovers():
		// This text is stored, so it can change only with a feature level.
		return refusal(command.CondLimit, "the cluster has reached its memory limit, and clients that did not close "+
			"have left much of that behind: nothing is stored until an operator removes it (see oncemq leftover ls), "+
			"or messages are consumed")
	}
	return tt.cluster.storedRefusal(command.CondLimit, textMemoryFull)
}

// checkFilter refuses a further selector if selectors are the main reason why memory is full. Otherwise a consumer is
// never refused for a lack of memory, because it may be the one that drains the backlog (C19).
func (tt *totals) checkFilter(f *filter) *command.Refusal {
	if f == nil || !tt.cluster.has(command.SelectorsCostMemory) || tt.filterBytes < tt.capacity.budget/2 ||
		tt.memoryStatus() != command.CapacityFull {
		return nil
	}
	return refusal(command.CondLimit, "the cluster has reached its memory limit, and selectors take half of it: "+
		"close consumers or delete subscriptions that have long selectors, or give the nodes more memory")
}

// CapacityInfo describes the cluster's capacity for the admin API.
type CapacityInfo struct {
	// Disk and Memory are the status of each resource, and Overall is the worse of the two.
	Overall, Disk, Memory command.Capacity
	// Used and Budget are in bytes of state. Budget is that of the smallest node, or 0 if it is not known.
	Used, Budget uint64
	// Leftovers is set while memory is short, if they are a cause of that.
	Leftovers LeftoverCause
	// SheddingFor is the first node whose tight disk makes histories give way, or 0.
	SheddingFor command.NodeID
	// Copied is the total that command.NodeRoom.CopyLimit limits, in bytes.
	Copied uint64
}

// NodeCapacity returns a node's last report of its disk space and memory. ok is false if the node has never
// been up.
func (v *View) NodeCapacity(id command.NodeID) (r command.NodeRoom, ok bool) {
	n := v.members.nodes[id]
	if n == nil {
		return r, false
	}
	return n.room(), true
}

// CapacityInfo returns the cluster's capacity in detail.
func (v *View) CapacityInfo() CapacityInfo {
	info := CapacityInfo{
		Overall: v.Capacity(), Disk: v.totals.capacity.disk, Memory: v.totals.memoryStatus(), Used: v.meter.memoryUsed(),
		Budget: v.totals.capacity.budget, Copied: v.totals.copied,
	}
	if v.totals.capacity.tight && v.policies.keeping > 0 {
		info.SheddingFor = v.members.firstTight()
	}
	if info.Memory != command.CapacityOK {
		info.Leftovers = v.totals.leftoverCause()
	}
	return info
}

// outcomeBytes returns the memory cost of one of a session's outcomes.
func (s *session) outcomeBytes(r *outcomeRecord) uint64 {
	return outcomeCost + uint64(len(s.reasons[r.number]))
}

func (tt *totals) countOutcome(outcome command.TxOutcome) {
	if outcome == command.TxCommitted {
		tt.counters.Committed++
	} else if outcome == command.TxRolledBack {
		tt.counters.RolledBack++
	}
}

// countDeadLetter counts a message that leaves a as a dead letter.
func (tt *totals) countDeadLetter(a *address) {
	tt.deadFrom[tt.counters.DeadLettered%uint64(len(tt.deadFrom))] = a.name
	tt.counters.DeadLettered++
}

// DeadLetterSources returns the sorted names of the addresses that dead letters have left since Counters.DeadLettered
// was since. It knows only of the latest, and of none from before a restart.
func (v *View) DeadLetterSources(since uint64) (names []string) {
	ring, count := &v.totals.deadFrom, v.totals.counters.DeadLettered
	for n := max(since, count-min(count, uint64(len(ring)))); n < count; n++ {
		if name := ring[n%uint64(len(ring))]; name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
