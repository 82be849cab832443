package gateway

import (
	"cmp"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// While the cluster is short of room, a producer waits if its address is held back (Log.RoomAt). A worker is exempt,
// because it must send in order to consume (C19). Credit comes before the message, so the gateway cannot know whether a
// session will consume as much as it sends. It presumes so, and makes a session pause that has not.

const (
	// shortCredit limits a producer's credit during a shortage.
	shortCredit = 100
	// workerPause is how long a session waits after it has added to a backlog that is held back.
	workerPause = time.Second
)

// worker is what a session's sends during a shortage have shown.
type worker struct {
	// transacted is set if its latest send was in a transaction, and untransacted if it was not.
	transacted, untransacted bool
	pausedUntil              time.Time
}

// exemptSends are the sends of a transaction to addresses that are held back.
type exemptSends struct {
	command.Volume
	by *Session
}

func (c *Conn) shortOfRoom() bool { return c.log.Room() != command.CapacityOK }

// diskExhausted reports whether even a worker may not send size bytes.
func (c *Conn) diskExhausted(size int) bool {
	return c.log.Room() == command.CapacityFull && !c.log.Writable(c.log.Backlog()+size)
}

// Aim names the address of an anonymous producer's next message, and takes its credit back if that must wait. It is for
// an adapter that enforces the credit itself. Otherwise the gateway goes by the producer's earlier messages.
func (p *Producer) Aim(address string) {
	p.credit.aimed = true
	if address == p.credit.aim {
		return
	}
	p.credit.aim = address
	switch {
	case !p.open || p.over:
	case p.lacksCapacity():
		p.stop()
	case p.credit.starved:
		p.c.in.relieved = true
	}
}

func (p *Producer) stopIfHeldBack() {
	if p.open && !p.over && p.heldBack() {
		p.stop()
	}
}

func (p *Producer) room() command.Capacity { return p.c.log.RoomAt(cmp.Or(p.credit.aim, p.address)) }

// heldBack reports whether a shortage keeps the producer from getting credit.
func (p *Producer) heldBack() bool {
	c := p.c
	if !c.shortOfRoom() {
		return false
	}
	full := c.log.Room() == command.CapacityFull
	switch room, w := p.room(), &p.s.worker; {
	case c.diskExhausted(0):
		return true
	case full && p.credit.unapplied > 0:
		return true // that message may fill the address, and the next would be refused
	case room == command.CapacityOK:
		return false
	case full && (!c.has(command.WorkersPassLimits) || (w.untransacted && len(c.txs.byID) == 0)):
		return true // the state would refuse it
	default:
		return c.now.Before(w.pausedUntil) || !p.s.consuming()
	}
}

// creditWhileShort is the most credit that the producer may have during a shortage.
func (p *Producer) creditWhileShort() uint32 {
	risky := p.room() != command.CapacityOK || p.c.log.Room() == command.CapacityFull
	if p.pacing.lastSize == 0 || (risky && !p.s.worker.transacted) {
		return 1
	}
	return shortCredit
}

// consuming reports whether the session has messages that it has not consumed yet. In an XA branch, another session or
// connection may have them.
func (s *Session) consuming() bool {
	c := s.c
	consumers := s.consumers
	if len(c.xa.branches) > 0 {
		consumers = c.out.consumers
	}
	for _, k := range consumers {
		if k.reads != sourceUnknown && k.inState() && k.port.Unsettled() > 0 {
			return true
		}
	}
	for t := range c.txs.working {
		if t.listed() && len(t.deliveries) > 0 && (t.deliveries[0].k.s == s || t.XA()) {
			return true
		}
	}
	for _, b := range c.xa.branches {
		if c.node.branches.joined(b) {
			return true
		}
	}
	return false
}

// sendWhileShort takes note of a message during a shortage, and reports whether the state may take it. t is its
// transaction, or nil.
func (p *Producer) sendWhileShort(m *Message, t *Tx) bool {
	c, w := p.c, &p.s.worker
	to, size := p.address, len(m.Payload)
	if p.anonymous() {
		to = m.To.name
	}
	room := c.log.RoomAt(to)
	if p.anonymous() && (room != command.CapacityOK || p.room() == command.CapacityOK) {
		p.credit.aim = to
	}
	w.transacted, w.untransacted = t != nil, t == nil
	if t == nil {
		if room != command.CapacityOK {
			w.pausedUntil = c.now.Add(workerPause)
		}
		return room != command.CapacityFull && !c.diskExhausted(size)
	}
	if room != command.CapacityOK {
		t.exempt.Add(size)
		t.exempt.by = p.s
	}
	p.stopIfHeldBack()
	mayPass := room != command.CapacityFull || (c.has(command.WorkersPassLimits) && p.s.consuming())
	return mayPass && !c.diskExhausted(t.bytes+size)
}

// pauseIfGrowing makes a worker pause whose commit adds to a backlog that is held back.
func (t *Tx) pauseIfGrowing() {
	s := t.exempt.by
	if s == nil || len(t.settles) > len(t.deliveries) { // the sizes of other connections' deliveries are not known
		return
	}
	var consumed command.Volume
	for _, d := range t.deliveries {
		if t.settles[d.place].Outcome == command.Accepted {
			consumed.Add(int(d.m.size))
		}
	}
	if !t.exempt.Replaces(consumed) {
		s.worker.pausedUntil = t.c.now.Add(workerPause)
		t.c.in.takeBack()
	}
}
