package state

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// checkOperation is check for the commands of command/operate.go, and AccessPut.
func (m *Machine) checkOperation(c command.Command, p *plan) verdict {
	switch c := c.(type) {
	case *command.AccessPut:
		p.refusal = m.checkAccessPut(c)
	case *command.ConnClose:
		if m.conns[c.Target] == nil {
			p.refusal = refusal(condNotFound, "there is no such connection; it may have closed")
		}
	case *command.SubscriptionChange:
		if s := m.subscriptionByID[c.ID]; s == nil || s.over() || s.address.name != c.Topic {
			p.refusal = refusal(condNotFound, "topic %+.300q has no such subscription", c.Topic)
		} else if c.Action > command.SubscriptionResume {
			p.refusal = refusal(condInvalid, "there is no action %d for a subscription", c.Action)
		} else if c.Action == command.SubscriptionDelete && s.attached() > 0 {
			p.refusal = refusal(condLocked, "subscription %q is in use: close its consumers first", s.fullName())
		}
	case *command.SubscriptionCreate:
		p.refusal = m.checkSubscriptionCreate(c, p)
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
	case *command.SubscriptionChange:
		e.Number = m.changeSubscription(m.subscriptionByID[c.ID], c.Action)
	case *command.SubscriptionCreate:
		if e.Existed = p.subscription != nil; !e.Existed {
			key, is := createdAs(c)
			m.newSubscription(p.address, key, is, p.filter)
		}
	case *command.QueuePause:
		m.setPaused(p.address, c.Paused)
	case *command.Publish:
		e.Existed = p.id.known
		m.changePublish(c, p)
	case *command.Move:
		m.changeMove(c, p)
		return
	default:
		m.changeSystem(c)
		return
	}
	request, kind := command.RequestOf(c)
	m.answer(nil, kind, *request, &e)
}

func (m *Machine) changeSubscription(s *subscription, action command.SubscriptionAction) (removed uint64) {
	switch action {
	case command.SubscriptionDelete:
		removed = s.waiting() + s.delayed
		m.endSubscription(s)
	case command.SubscriptionPurge:
		removed = m.purge(s)
	case command.SubscriptionPause, command.SubscriptionResume:
		m.pauseSubscription(s, action == command.SubscriptionPause)
		m.touch(s)
	}
	return removed
}

// oust ends a connection as if its home were lost: nobody reports what it had written (C8).
func (m *Machine) oust(c *conn, why *command.Refusal) {
	m.tell(c, command.EffectConnEnded).Refusal = why
	m.endConn(c, endHomeLost)
}

// pause is the key that says of an address, or one of its subscriptions, that it hands nothing out.
type pause struct {
	object
	inc          command.Incarnation
	subscription uint64 // 0: all
}

func (s *subscription) paused() bool { return s.pause != nil || s.address.pause != nil }

func (m *Machine) setPaused(a *address, paused bool) {
	if a.pause != nil && !paused {
		m.touchAll(a)
	}
	a.pause = m.pauseOf(a.pause, a.inc, 0, paused)
}

func (m *Machine) pauseSubscription(s *subscription, paused bool) {
	s.pause = m.pauseOf(s.pause, s.address.inc, s.id, paused)
}

// pauseOf is what takes the place of x; nil is no pause.
func (m *Machine) pauseOf(x *pause, inc command.Incarnation, subscription uint64, paused bool) (next *pause) {
	switch {
	case paused == (x != nil):
		return x
	case paused:
		x = &pause{inc: inc, subscription: subscription}
		next = x
	default:
		x.gone = true
	}
	if x.mark() {
		m.dirty.pauses = append(m.dirty.pauses, x)
	}
	return next
}

func (m *Machine) flushPauses() {
	for _, x := range m.dirty.pauses {
		key := appendIDKey(m.keyBuf[:0], m.group, keyPause, uint64(x.inc))
		if x.subscription != 0 {
			key = binary.BigEndian.AppendUint64(key, x.subscription)
		}
		m.write(&x.object, key, func(dst []byte) []byte { return append(dst, 1) })
	}
	m.dirty.pauses = emptied(m.dirty.pauses)
}

func (m *loader) pause(k *fields) error {
	a := m.of(k)
	if a == nil {
		return missing("the queue")
	}
	if len(k.b) == 0 {
		a.pause = &pause{object{stored: true}, a.inc, 0}
		return nil
	}
	s := m.subscriptionByID[k.be64()]
	if s == nil || s.address != a {
		return missing("the subscription")
	}
	s.pause = &pause{object{stored: true}, a.inc, s.id}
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
	// An operator's send needs no credit, so when-full=hold cannot stop it. Before level 3 it passed that limit.
	if no = m.overflow(p.address, c.Address, routing, c.Message, !m.uniformAdmission()); no != nil {
		return no
	}
	return m.sendOverQuota(m.accounts.find(c.User), p.address, c.Address, routing, c.Message)
}

func (m *Machine) changePublish(c *command.Publish, p *plan) {
	if p.id.known {
		m.counters.Duplicates++
		return
	}
	sender := m.accounts.find(c.User)
	if a := m.relayed(0, c.Address, command.Multicast, sender); m.storeSend(a, c.Message, nil, sender.payer()) {
		m.rememberID(a, p.id)
	}
	if sender.quotas.SendRate != 0 {
		m.meterSends(sender, nil, 1)
	}
}
