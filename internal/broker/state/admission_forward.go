package state

import "github.com/oncemq/oncemq/internal/broker/command"

// The default dead-letter queues that all temporary queues and all temporary topics share, so that none is left
// behind for each temporary address that has gone.
const (
	deadTemporaryQueue = DeadLetterPrefix + "temp-queue"
	deadTemporaryTopic = DeadLetterPrefix + "temp-topic"
)

// defaultDeadLetters returns the name of a's default dead-letter queue. A dead-letter queue is its own.
func (a *address) defaultDeadLetters() string {
	switch {
	case a.dead:
		return a.name
	case !a.owned():
		return DeadLetterPrefix + a.name
	case a.topic:
		return deadTemporaryTopic
	}
	return deadTemporaryQueue
}

// usableTarget reports whether a policy's dead-letter or expiry address names a queue that exists or can be created.
// Before level 3 that included names that no client can attach to.
func (m *Machine) usableTarget(name string) bool {
	if to := m.byName[name]; name == "" || to != nil && to.topic {
		return false
	}
	return !m.uniformAdmission() || command.IsAttachable(name)
}

// checkTargets refuses a policy that would make the broker create a queue that no client can attach to.
func (m *Machine) checkTargets(values []command.PolicyValue) *command.Refusal {
	for _, v := range values {
		target := v.Setting == command.DeadLetterAddress || v.Setting == command.ExpiryAddress
		if target && v.Text != "" && m.uniformAdmission() && !command.IsAttachable(v.Text) {
			return refusal(condNotAllowed, "%s: clients could not attach to a queue named %+.300q; use a name "+
				"without wildcards and without a prefix such as queue://", v.Setting.Info().Name, v.Text)
		}
	}
	return nil
}

// deadLetters returns the name of the queue for a's dead letters.
func (m *Machine) deadLetters(a *address) string {
	if name := m.rulesOf(a).deadLetters; m.usableTarget(name) {
		return name
	}
	return a.defaultDeadLetters()
}

// keepsDead reports whether a is its own dead-letter queue, so that its messages cannot become dead letters.
func (m *Machine) keepsDead(a *address) bool { return m.deadLetters(a) == a.name }

// deadLetter moves a message that nobody holds, and of which s has a delivery, to the dead-letter queue. said is the
// receiver's description. s must not belong to a queue that keeps its dead letters.
func (m *Machine) deadLetter(s *subscription, di uint32, reason, said string) {
	if m.keepsDead(s.address) {
		panic("state: this message can't be a dead letter")
	}
	mi := m.deliveries.at(di).message
	m.counters.DeadLettered++
	m.forward(s, mi, m.deadLetters(s.address), reason, said)
	m.dropDelivery(s, di)
	m.finish(s, mi)
}

// expireFor counts a message that expires for s and forwards it to the expiry address. The caller removes it from s.
func (m *Machine) expireFor(s *subscription, mi uint32) {
	m.counters.ExpiredMessages++
	name := m.rulesOf(s.address).expired
	ownQueue := name == s.address.name && !s.address.topic
	if name != "" && !ownQueue && (m.uniformAdmission() || m.usableTarget(name)) {
		m.forward(s, mi, name, reasonExpired, "")
	}
}

// forward admits a copy of a dead or expired message of s to the named queue, or to the default dead-letter queue if
// that one cannot take it. The caller removes the message from s.
func (m *Machine) forward(s *subscription, mi uint32, name, reason, said string) {
	in := m.departure(s, mi, reason, said)
	if m.uniformAdmission() && !m.canForward(s.address, name, &in) {
		name = s.address.defaultDeadLetters()
	}
	if name == s.address.name {
		m.forgetValue(mi) // or the copy would compete with it
	}
	m.admit(m.queueNamed(name), &in)
}

// canForward reports whether a message that leaves from may go to the named queue. A dead-letter queue has no other
// place for it, so there only a loop or an unusable name stops it.
func (m *Machine) canForward(from *address, name string, in *arrival) bool {
	if !m.usableTarget(name) || loops(in.history, name) {
		return false
	}
	to := m.byName[name]
	if to == nil {
		to = plannedAddress(name, command.Anycast)
	}
	return from.dead || m.lacksRoom(to, in) == nil
}

// queueNamed returns the queue with that name, which it creates if necessary.
func (m *Machine) queueNamed(name string) *address {
	if a := m.byName[name]; a != nil {
		return a
	}
	return m.addAddress(m.madeIncarnation(), name, command.Anycast)
}

// departure returns a message of s as an arrival for another queue, with its history extended. Its body stays where it
// is, unless it came with this entry and is not stored yet. Its own expiry time does not travel along.
func (m *Machine) departure(s *subscription, mi uint32, reason, said string) arrival {
	p := m.messages.at(mi)
	in := arrival{
		rawHead: m.head(nil, mi), size: p.size & sizeMask, priority: priorityOf(p.seq), group: m.groupCode(mi),
		history: m.story(s, mi, reason, said), payer: m.accounts.payerOf(mi),
	}
	in.head = splitHead(in.rawHead)
	if p.fresh != 0 {
		in.payload = m.dirty.created[p.fresh-1].payload
	}
	if from, moved := m.moved[mi]; in.payload == nil && moved {
		in.body = from
	} else if in.payload == nil {
		in.body = origin{s.address.inc, p.seq, s.address.topic}
	}
	if due := m.lifetimeOf(mi).due; reason != reasonExpired && m.scheduled(s, mi) && !m.civil.reached(due) {
		in.due = due
	}
	return in
}
