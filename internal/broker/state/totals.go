package state

import "github.com/oncemq/oncemq/internal/broker/command"

// totals holds the sums that all parts add to, and decides whether there is capacity for another send.
type totals struct {
	cluster *clusterState

	counters Counters
	traffic  Traffic
	// kept is the memory cost of overlays, results, outcomes, branches and refusals.
	kept        uint64
	partBytes   uint64 // of large commands that are still incomplete
	groupsKnown int    // groups with a key, of all subscriptions
	room        room   // as of the last entry's end
	// meter is the only reference from a part to a higher one: the memory in use depends on nearly all tables.
	meter interface{ memoryUsed() uint64 }
}

// What things cost in memory, in bytes, as the count against the nodes' budgets has it [8.5]: about what they take, and
// part of the behaviour of the feature level, since refusals hang on it [7.1].
const (
	messageCost  = 56
	chunkCost    = 336
	pageCost     = 224 // of a chunk that is paged out
	cellCost     = 40
	deliveryCost = 96
	movedCost    = 72
	overlayCost  = 80 // and its bytes
	resultCost   = 96
	outcomeCost  = 64 // and the bytes of a reason that has no code
	refusalCost  = 256
	queueCost    = 1152
	linkCost     = 768
	expiryCost   = 32
	groupCost    = 256
	lifetimeCost = 48
	payerCost    = 32 // of a message that counts against a quota
	backoffCost  = 16 // beside its timer

	subscriptionCost  = 1024
	topicDeliveryCost = 48 // beside a delivery's
	holderCost        = 64 // of a dead letter
	valueCost         = 96 // of a message that is the newest of its last value
	policyCost        = 1024
	connCost          = 1024
	sessionCost       = 1024
	streamCost        = 512
	windowCost        = 512
	storedIDCost      = 32

	duplicateWindowCost = 512
	duplicateCost       = 144 // covers a hash map that has grown early, which depends on its random seed
	oldDuplicateCost    = 128 // below feature level 3
	branchCost          = 512 // and its xid and container-id
	operationCost       = 96  // of a branch, and its bytes
	userCost            = 1024
)

// room is what the nodes have said of their room, put together.
type room struct {
	disk   command.Room
	budget uint64 // bytes of state that every node has memory for; 0: nobody says
}

// lowShare is the part of the budget, in percent, from which memory is low.
const lowShare = 80

// Room is how much room the cluster has, by disks and by memory: the worse of the two.
func (m *Machine) Room() command.Room {
	return max(m.totals.room.disk, m.totals.memoryRoom())
}

// memoryRoom is the room in memory.
func (tt *totals) memoryRoom() command.Room {
	switch used, budget := tt.meter.memoryUsed(), tt.room.budget; {
	case budget == 0 || used < budget/100*lowShare:
		return command.RoomOK
	case used < budget:
		return command.RoomLow
	}
	return command.RoomFull
}

// noRoom is why a send is refused for want of room, nil where it isn't.
func (tt *totals) noRoom() *command.Refusal {
	switch {
	case tt.room.disk == command.RoomFull:
		return tt.cluster.storedRefusal(command.CondLimit, textDisksFull)
	case tt.memoryRoom() == command.RoomFull:
		return tt.cluster.storedRefusal(command.CondLimit, textMemoryFull)
	}
	return nil
}

// RoomInfo is what admin shows of the room.
type RoomInfo struct {
	// Room is the cluster's, Disk its disks' alone, Memory its memory's alone.
	Room, Disk, Memory command.Room
	// Used and Budget are bytes of state: counted, and what the smallest node has memory for (0: not known).
	Used, Budget uint64
}

// NodeRoom is what a node has said of its own room; ok is false for one that has never spoken.
func (m *Machine) NodeRoom(id command.NodeID) (r command.NodeRoom, ok bool) {
	n := m.members.nodes[id]
	if n == nil {
		return r, false
	}
	return command.NodeRoom{Node: id, Disk: n.disk, Memory: n.memory}, true
}

// RoomInfo is the room in detail.
func (m *Machine) RoomInfo() RoomInfo {
	return RoomInfo{
		Room: m.Room(), Disk: m.totals.room.disk, Memory: m.totals.memoryRoom(), Used: m.meter.memoryUsed(),
		Budget: m.totals.room.budget,
	}
}

// outcomeBytes is what a session's outcome costs.
func (s *session) outcomeBytes(r *outcomeRecord) uint64 {
	return outcomeCost + uint64(len(s.reasons[r.number]))
}

func (tt *totals) count(outcome command.TxOutcome) {
	if outcome == command.TxCommitted {
		tt.counters.Committed++
	} else if outcome == command.TxRolledBack {
		tt.counters.RolledBack++
	}
}
