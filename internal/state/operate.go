package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/mutant"
)

// checkOperation is check for the commands of command/operate.go, and AccessPut.
func (m *Machine) checkOperation(c command.Command, p *plan) verdict {
	switch c := c.(type) {
	case *command.AccessPut:
		p.refusal = m.checkAccessPut(c)
	case *command.ConnClose:
		if m.conns[c.Target] == nil {
			p.refusal = refusal(condNotFound, "there is no such connection, or not any more")
		}
	case *command.SubscriptionDelete:
		if s := m.subscriptionByID[c.ID]; s == nil || s.over() || s.address.name != c.Topic {
			p.refusal = refusal(condNotFound, "topic %+.300q has no such subscription", c.Topic)
		} else if s.attached() > 0 {
			p.refusal = refusal(condLocked, "subscription %q is in use: end its consumers first", s.fullName())
		}
	case *command.QueuePause:
		return m.checkQueue(c.Name, p)
	case *command.Publish:
		p.refusal = m.checkPublish(c, p)
	case *command.Move:
		p.refusal = m.checkMove(c, p)
	default:
		return ignore // a system command in a node's record
	}
	if p.refusal != nil {
		return refuse
	}
	return act
}

// changeOperation is change for them, and for the system's.
func (m *Machine) changeOperation(c command.Command, p *plan) {
	var e command.Effect
	switch c := c.(type) {
	case *command.AccessPut:
		m.changeAccessPut(c)
		return
	case *command.ConnClose:
		m.oust(m.conns[c.Target], refusal(condForced, "an operator has closed the connection"))
	case *command.SubscriptionDelete:
		s := m.subscriptionByID[c.ID]
		e.Number = s.waiting() + s.delayed
		m.endSubscription(s)
	case *command.QueuePause:
		m.setPaused(p.address, c.Paused)
	case *command.Publish:
		e.Existed = p.id.known
		m.changePublish(c, p)
	case *command.Move:
		e.Number = m.changeMove(c, p.address)
	default:
		m.changeSystem(c)
		return
	}
	request, kind := command.RequestOf(c)
	m.answer(nil, kind, *request, &e)
}

// oust ends a connection as if its home were lost: nobody reports what it had written (C8).
func (m *Machine) oust(c *conn, why *command.Refusal) {
	m.tell(c, command.EffectConnEnded).Refusal = why
	m.endConn(c, endHomeLost)
}

// pause is the key that says of an address that it hands nothing out.
type pause struct {
	object
	inc command.Incarnation
}

func (m *Machine) setPaused(a *address, paused bool) {
	x := a.pause
	switch {
	case paused == (x != nil):
		return
	case paused:
		x = &pause{inc: a.inc}
		a.pause = x
	default:
		a.pause, x.gone = nil, true
		m.touchAll(a)
	}
	if x.mark() {
		m.dirty.pauses = append(m.dirty.pauses, x)
	}
}

func (m *Machine) flushPauses() {
	for _, x := range m.dirty.pauses {
		m.write(&x.object, appendIDKey(m.keyBuf[:0], m.group, keyPause, uint64(x.inc)), func(dst []byte) []byte { return append(dst, 1) })
	}
	m.dirty.pauses = emptied(m.dirty.pauses)
}

func (m *loader) pause(k *fields) error {
	a := m.of(k)
	if a == nil {
		return missing("the queue")
	}
	a.pause = &pause{object{stored: true}, a.inc}
	return nil
}

// isEvents says that a name is that of a topic on which nodes tell what happens, or of several.
func isEvents(name string) bool {
	return strings.HasPrefix(name, command.EventsPrefix) && validName(name[1:])
}

// wildcardsOf are the addresses with wildcards that get what a topic of that name does. Events go to those alone that ask for events: # needs another right.
func (m *Machine) wildcardsOf(name string) []*address {
	all := m.wildcards.matching(name)
	if !isEvents(name) {
		return all
	}
	return slices.DeleteFunc(all, func(a *address) bool { return !isEvents(a.name) })
}

// Heard says that somebody subscribes to a topic, there or not.
func (m *Machine) Heard(topic string) bool {
	heard := func(a *address) bool { return a != nil && a.living > 0 }
	return heard(m.byName[topic]) || len(m.wildcards.all) > 0 && slices.ContainsFunc(m.wildcardsOf(topic), heard)
}

func (m *Machine) checkPublish(c *command.Publish, p *plan) (no *command.Refusal) {
	routing := command.AnyRouting
	if isEvents(c.Address) {
		routing = command.Multicast
	}
	if p.address, no = m.target(0, c.Address, routing, false, len(c.Message)); no != nil {
		return no
	}
	if p.id = m.checkID(p.address, c.Address, c.Message); p.id.known {
		return nil
	}
	if no = m.noRoom(); no != nil {
		return no
	}
	return m.overflow(p.address, c.Message)
}

func (m *Machine) changePublish(c *command.Publish, p *plan) {
	if p.id.known {
		m.counters.Duplicates++
	} else if a := m.relayed(0, c.Address, command.Multicast); m.store(a, c.Message, nil) {
		m.rememberID(a, p.id)
	}
}

func (m *Machine) checkMove(c *command.Move, p *plan) *command.Refusal {
	p.address = m.byName[c.From]
	switch to := m.byName[c.To]; {
	case p.address == nil || p.address.inc != c.Life || p.address.topic:
		return refusal(condNotFound, "there is no queue %+.300q, or it is another one by now", c.From)
	case len(c.Positions) > command.MaxMoved || c.To == c.From || c.To == "" && c.Keep:
		return refusal(condInvalid, "at most %d messages go at a time, and to another queue", command.MaxMoved)
	case c.To != "" && (to == nil || to.topic):
		return refusal(condNotFound, "there is no queue %+.300q: make it first", c.To)
	case c.Keep:
		return m.noRoom()
	}
	return nil
}

// changeMove goes the way of dead letters. So no duplicate id is looked at, which would swallow a message that returns to its queue, and it doesn't expire any more.
func (m *Machine) changeMove(c *command.Move, a *address) (moved uint64) {
	for _, seq := range c.Positions {
		m.steps++
		mi := m.find(a, seq)
		if mi == 0 || !m.movable(a.queue, mi) {
			continue
		}
		if moved++; c.To != "" {
			m.copyTo(c.To, a.queue, mi, reasonMoved, "")
		}
		if !c.Keep && !mutant.On(mutant.MovedStays) {
			m.leave(a.queue, mi)
		}
	}
	m.touch(a.queue)
	if c.To != "" {
		m.holdSenders(m.byName[c.To])
	}
	return moved
}

// movable says that a queue's message is in nobody's hands, and its time has come. Nobody can know of one that this entry has brought.
func (m *Machine) movable(s *subscription, mi uint32) bool {
	p := m.messages.at(mi)
	return p.fresh == 0 && p.size&flagDelayed == 0 && !m.purged(s, p.seq, mi) && (p.delivery == 0 || m.deliveries.at(p.delivery).link == 0)
}
