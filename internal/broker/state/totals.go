package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
)

// What things cost in memory, in bytes, as the count against the nodes' budgets has it [8.5]: about what they take, and part of
// the behaviour of the feature level, since refusals hang on it [7.1].
const (
	messageCost  = 56
	chunkCost    = 336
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

// reckonRoom puts together what the nodes have said. The disks of a majority of the voters take every entry: one that is down
// counts among those that can't, since the entry needs the others then. The budget is the smallest one, of a node that is down as
// well: it has to hold the state when it comes back.
func (m *Machine) reckonRoom() {
	r := room{}
	worst := command.RoomOK
	for _, id := range m.nodeIDs {
		n := m.nodes[id]
		if n.memory > 0 && (r.budget == 0 || n.memory < r.budget) {
			r.budget = n.memory
		}
		if role := m.configuration.Role(id); role == RoleVoter || role == RoleOutgoing {
			worst = max(worst, n.disk)
		}
	}
	// The best level that a majority has; without any trouble said nothing is wrong.
	for r.disk < worst && !(m.majorityHas(r.disk, m.configuration.Voters) && m.majorityHas(r.disk, m.configuration.Outgoing)) {
		r.disk++
	}
	m.room = r
}

// majorityHas says that most of some voters live and have that room or better; of none it is true.
func (m *Machine) majorityHas(level command.Room, voters []command.NodeID) bool {
	fit := 0
	for _, id := range voters {
		if n := m.nodes[id]; n != nil && n.epoch != 0 && n.disk <= level {
			fit++
		}
	}
	return len(voters) == 0 || fit > len(voters)/2
}

// Room is how much room the cluster has, by disks and by memory: the worse of the two.
func (m *Machine) Room() command.Room {
	return max(m.room.disk, m.memoryRoom())
}

// memoryRoom is the room in memory.
func (m *Machine) memoryRoom() command.Room {
	switch used, budget := m.memoryUsed(), m.room.budget; {
	case budget == 0 || used < budget/100*lowShare:
		return command.RoomOK
	case used < budget:
		return command.RoomLow
	}
	return command.RoomFull
}

// memoryUsed is the count against the budget. What is counted here one by one is the same behind an entry and after Load.
func (m *Machine) memoryUsed() uint64 {
	n := m.kept
	n += uint64(m.messages.live())*messageCost + uint64(m.chunks.live())*chunkCost + uint64(m.deliveries.live())*deliveryCost + uint64(m.cells.live())*cellCost
	n += uint64(m.timers.live())*expiryCost + uint64(m.groupsKnown)*groupCost
	n += uint64(len(m.lifetimes))*lifetimeCost + uint64(len(m.backoffs))*backoffCost
	n += uint64(len(m.accounts.payers)) * payerCost
	n += uint64(len(m.moved))*movedCost + uint64(len(m.holders))*holderCost
	n += uint64(len(m.subscriptionByID))*subscriptionCost + uint64(len(m.deliveryAt))*topicDeliveryCost
	n += uint64(len(m.byInc))*m.queueCost() + uint64(len(m.linkByID))*linkCost
	n += uint64(len(m.conns))*connCost + uint64(len(m.sessions))*sessionCost + uint64(len(m.streams))*streamCost
	n += uint64(len(m.windows)) * windowCost
	n += uint64(len(m.users))*userCost + uint64(len(m.policies))*policyCost + uint64(len(m.valueSums))*valueCost
	return n + m.duplicateBytes() + m.partBytes
}

// noRoom is why a send is refused for want of room, nil where it isn't.
func (m *Machine) noRoom() *command.Refusal {
	switch {
	case m.room.disk == command.RoomFull:
		return m.storedRefusal(condLimit, textDisksFull)
	case m.memoryRoom() == command.RoomFull:
		return m.storedRefusal(condLimit, textMemoryFull)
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
	n := m.nodes[id]
	if n == nil {
		return r, false
	}
	return command.NodeRoom{Node: id, Disk: n.disk, Memory: n.memory}, true
}

// RoomInfo is the room in detail.
func (m *Machine) RoomInfo() RoomInfo {
	return RoomInfo{Room: m.Room(), Disk: m.room.disk, Memory: m.memoryRoom(), Used: m.memoryUsed(), Budget: m.room.budget}
}

// keepOverlay sets one of Machine.overlays, or remarks, and counts it.
func (m *Machine) keepOverlay(of map[uint32][]byte, i uint32, overlay []byte) {
	m.forgetOverlay(of, i)
	of[i] = overlay
	m.kept += overlayCost + uint64(len(overlay))
}

// forgetOverlay undoes keepOverlay, if there is one.
func (m *Machine) forgetOverlay(of map[uint32][]byte, i uint32) {
	if overlay, ok := of[i]; ok {
		m.kept -= overlayCost + uint64(len(overlay))
		delete(of, i)
	}
}

// outcomeBytes is what a session's outcome costs.
func (s *session) outcomeBytes(r *outcomeRecord) uint64 {
	return outcomeCost + uint64(len(s.reasons[r.number]))
}

// queueCost is an address's, which has grown by what is kept for those who watch.
func (m *Machine) queueCost() uint64 {
	if m.level.number >= levelAccess {
		return queueCost + 64
	}
	return queueCost
}
