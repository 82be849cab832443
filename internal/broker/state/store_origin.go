package state

import "github.com/oncemq/oncemq/internal/broker/command"

// keepOrigin notes where a dead letter's bytes are.
func (m *Machine) keepOrigin(i uint32, from origin) {
	m.moved[i] = from
	m.apart[bodyChunk{from.inc, from.seq >> chunkBits}]++
	m.holders[from]++
}

// stands reports whether a message still exists at the place of its body. A topic's message may, while one of its
// subscriptions has made a dead letter of it.
func (m *Machine) stands(at origin) bool {
	a := m.byInc[at.inc]
	return a != nil && m.find(a, at.seq) != 0
}

// forgetOrigin is for a dead letter that goes.
func (m *Machine) forgetOrigin(i uint32) {
	from := m.moved[i]
	delete(m.moved, i)
	if m.holders[from]--; m.holders[from] == 0 {
		delete(m.holders, from)
	}
	at := bodyChunk{from.inc, from.seq >> chunkBits}
	if m.apart[at]--; m.apart[at] == 0 {
		delete(m.apart, at)
	}
}

// bodyChunk names the bodies of a chunk of a queue, which may be deleted already.
type bodyChunk struct {
	inc command.Incarnation
	no  uint64
}

// madeIncarnation is the incarnation of a queue that no command asked for. Places of
// an entry above those of its commands are for these; one entry makes few. At level 1 the place
// of one that was deleted within the entry is given again.
func (m *Machine) madeIncarnation() command.Incarnation {
	for place := command.MaxPlace - m.made; place >= 0; place-- {
		inc := command.Incarnation(command.IndexPlace(m.index, place))
		if m.byInc[inc] == nil {
			if m.level.number >= levelAccess {
				m.made = command.MaxPlace - place + 1
			}
			return inc
		}
	}
	panic("state: an entry makes too many queues")
}
