package state

import "github.com/oncemq/oncemq/internal/command"

// Reasons why a message left its queue, as its story tells.
const (
	// The dead-letter queues of all temporary queues, and of all temporary topics.
	deadTemporaryQueue = DeadLetterPrefix + "temp-queue"
	deadTemporaryTopic = DeadLetterPrefix + "temp-topic"

	reasonLimit         = "max-failures"
	reasonRejected      = "rejected"
	reasonUndeliverable = "undeliverable-here"
	reasonExpired       = "expired"
	reasonMoved         = "moved"
	reasonFull          = "queue-full"
)

// deadLetters is the name of the queue for a's dead letters; keeps says that there is none: a is the last place, and keeps them itself.
func (m *Machine) deadLetters(a *address) (name string, keeps bool) {
	name = m.rulesOf(a).deadLetters
	if to := m.byName[name]; name != "" && (to == nil || !to.topic) {
		return name, name == a.name
	}
	switch {
	case !a.owned():
		return DeadLetterPrefix + a.name, a.dead
	case a.topic:
		return deadTemporaryTopic, false
	}
	return deadTemporaryQueue, false // one for all: none is left behind for each queue that has gone
}

// keepsDead says that a message of a can't become a dead letter elsewhere.
func (m *Machine) keepsDead(a *address) bool {
	_, keeps := m.deadLetters(a)
	return keeps
}

// deadLetter moves a message that nobody holds, and of which s has a delivery, to its queue's dead-letter queue, with the story of why, where from and how often
// (C13). said is what the receiver said. s isn't that of a queue that keeps its dead letters.
func (m *Machine) deadLetter(s *subscription, di uint32, reason, said string) {
	name, keeps := m.deadLetters(s.address)
	if keeps {
		panic("state: this message can't be a dead letter")
	}
	mi := m.deliveries.at(di).message
	m.counters.DeadLettered++
	m.copyTo(name, s, mi, reason, said)
	m.dropDelivery(s, di)
	m.finish(s, mi)
}

// copyTo puts a message of s also into the queue of that name, which is made where it isn't there, with its story. Its body stays where it is; that of one that came in
// this very entry isn't there yet, and is stored with the copy.
func (m *Machine) copyTo(name string, s *subscription, mi uint32, reason, said string) {
	to := m.byName[name]
	if to == nil {
		to = m.addAddress(m.madeIncarnation(), name, command.Anycast)
	}
	p := *m.messages.at(mi)
	overlay := m.story(s, mi, reason, said)
	from, moved := m.moved[mi]
	if !moved {
		from = origin{s.address.inc, p.seq, s.address.topic}
	}
	var payload []byte
	if p.fresh != 0 {
		payload = m.dirty.created[p.fresh-1].payload
	}
	m.headBuf = m.head(m.headBuf[:0], mi)
	at := m.laneOf(to, priorityOf(p.seq))
	size := p.size&sizeMask | flagOverlay
	if payload == nil {
		size |= flagMoved
	}
	i := m.putMessage(to, to.lanes[at], size)
	m.keepHead(i, m.headBuf, m.groupCode(mi))
	to.lanes[at]++
	if payload == nil {
		m.keepOrigin(i, from)
	}
	m.keepOverlay(m.overlays, i, overlay)
	m.markPlace(to)
	m.markCreated(i, payload)
	m.touch(to.queue)
	m.steps++
}

// keepOrigin notes where a dead letter's bytes are.
func (m *Machine) keepOrigin(i uint32, from origin) {
	m.moved[i] = from
	m.apart[bodyChunk{from.inc, from.seq >> chunkBits}]++
	m.holders[from]++
}

// stands says that a message is where its body is: a topic's may be, while one of its subscriptions has made a dead letter of it.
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
