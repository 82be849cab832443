package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file chooses the addresses whose senders wait while the cluster is short of memory or disk space. It runs
// between entries and only steers credit, so nodes need not agree, and a restart forgets it.
//
// While room is low, the heaviest addresses may hold only their allowance (admission_shortage.go). Every other address
// may grow by its allowance, so it keeps working as long as it is consumed. Once the cluster is full, credit goes only
// to the addresses for which the state still takes sends.

// Shortage rates the room of each address. It is immutable, and nil if the cluster has enough room.
type Shortage struct {
	// Heaviest names the address that uses the most of what is short. It is empty if no address has messages, or if
	// most of the memory holds leftovers.
	Heaviest string

	usual      command.Capacity
	exceptions map[string]command.Capacity
	overfull   map[linkNumber]bool
}

type linkNumber struct {
	conn   command.ConnID
	number uint32
}

// HoldsTooMuch reports whether a link should get no more messages, because held ones have filled the memory.
func (s *Shortage) HoldsTooMuch(conn command.ConnID, link uint32) bool {
	return s != nil && s.overfull[linkNumber{conn, link}]
}

// RoomAt returns CapacityLow if the senders of an address should wait, and CapacityFull if their sends would be refused
// too. The empty name stands for an address that the sender has not named yet.
func (s *Shortage) RoomAt(name string) command.Capacity {
	if s == nil {
		return command.CapacityOK
	}
	if room, ok := s.exceptions[name]; ok {
		return room
	}
	return s.usual
}

// survey is what Machine.Shortage remembers during a shortage.
type survey struct {
	result *Shortage
	room   command.Capacity
	// madeAt is the index of the last entry that result covers, and askedAt that of the last entry before the latest call.
	madeAt, askedAt uint64
	// lowest is the least that each address has held since room became low. It omits the heavy and the empty.
	lowest map[command.Incarnation]command.Volume
}

// addressesPerEntry limits the average work of surveys.
const addressesPerEntry = 64

// Shortage surveys the addresses. With many of them, the result can be some entries old, except in a second call after
// the same entry.
func (m *Machine) Shortage() *Shortage {
	room := m.Capacity()
	if room == command.CapacityOK {
		m.survey = survey{}
		return nil
	}
	s, index := &m.survey, m.entry.index
	affordable := index == s.askedAt || (index-s.madeAt)*addressesPerEntry >= uint64(len(m.addresses.byName))
	s.askedAt = index
	if room == s.room && (index == s.madeAt || !affordable) {
		return s.result
	}
	s.room, s.madeAt = room, index
	s.result = &Shortage{exceptions: map[string]command.Capacity{}}
	onDisk := m.totals.capacity.disk == room
	var most uint64
	for a := range m.addresses.listed {
		if weight := m.weightOf(a, onDisk); weight > most {
			most, s.result.Heaviest = weight, a.name
		}
	}
	if !onDisk && m.totals.leftovers.bytes > m.meter.memoryUsed()/2 {
		s.result.Heaviest = ""
	}
	if room == command.CapacityFull {
		m.findFlowing(s.result)
		s.result.overfull = m.findOverfull()
	} else {
		m.findGrowing(s.result, most/2, onDisk)
	}
	return s.result
}

// weightOf estimates the bytes that an address takes on disk or in memory.
func (m *Machine) weightOf(a *address, onDisk bool) uint64 {
	messages, bytes := m.addresses.usage(a)
	if onDisk {
		return bytes + messages*messageCost
	}
	weight := messages*pageCost/chunkSize + m.addresses.preparedBytes(a)
	for _, l := range a.allLinks {
		weight += uint64(l.held) * (messageCost + deliveryCost)
	}
	return weight
}

// findGrowing marks the addresses that must wait while room is low. Those above the weight heavy must shrink.
func (m *Machine) findGrowing(result *Shortage, heavy uint64, onDisk bool) {
	s, allowance := &m.survey, m.admission.allowance()
	first := s.lowest == nil
	if first {
		s.lowest = map[command.Incarnation]command.Volume{}
	}
	for a := range m.addresses.listed {
		messages, bytes := m.addresses.usage(a)
		base, known := s.lowest[a.inc]
		if first && messages > 0 && m.weightOf(a, onDisk) <= heavy {
			base, known = command.Volume{Messages: messages, Bytes: bytes}, true
		}
		if known {
			base = command.Volume{Messages: min(base.Messages, messages), Bytes: min(base.Bytes, bytes)}
			s.lowest[a.inc] = base
		}
		if messages >= base.Messages+allowance.Messages || bytes >= base.Bytes+allowance.Bytes {
			result.exceptions[a.name] = command.CapacityLow
		}
	}
	for a := range m.addresses.listed {
		for to := range m.addresses.destinations(a) {
			if result.exceptions[to.name] == command.CapacityLow {
				result.exceptions[a.name] = command.CapacityLow
			}
		}
	}
}

// findFlowing marks the addresses that take sends although the cluster is full. Their senders wait from half of the
// allowance on, which leaves the rest for messages on their way.
func (m *Machine) findFlowing(result *Shortage) {
	allowance := m.admission.sendAllowance()
	half := command.Volume{Messages: (allowance.Messages + 1) / 2, Bytes: (allowance.Bytes + 1) / 2}
	result.usual = command.CapacityFull
	for a := range m.addresses.listed {
		switch {
		case !m.admission.flows(a, allowance):
		case m.admission.holdsLess(a, half):
			result.exceptions[a.name] = command.CapacityOK
			result.exceptions[""] = command.CapacityOK
		default:
			result.exceptions[a.name] = command.CapacityLow
		}
	}
}

// minHeld is the bytes of state that a link may always hold. It covers a client that acknowledges in batches.
const minHeld = 4 << 20

// findOverfull lists the links above minHeld, if held messages take half of a full memory. They cannot be paged out.
func (m *Machine) findOverfull() map[linkNumber]bool {
	if m.totals.memoryStatus() != command.CapacityFull || m.pager.heldWeight() < m.totals.capacity.budget/2 {
		return nil
	}
	overfull := map[linkNumber]bool{}
	for a := range m.addresses.listed {
		for _, l := range a.allLinks {
			if l.conn == nil || l.last == 0 {
				continue
			}
			newest := m.store.messages.At(m.deliveries.records.At(l.last).message) // it stands for the others
			if uint64(l.held)*(uint64(newest.weight)+deliveryCost) > minHeld {
				overfull[linkNumber{l.conn.id, l.number}] = true
			}
		}
	}
	return overfull
}
