package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// This file refuses a command whose copies would take a node beyond its memory (entry_memory.go). Every node would be
// killed at that entry, and again after each restart. A message's head is everything before its body.

// deathBytes stands for the annotations that a dead letter gets, besides its description and three names.
const deathBytes = 384

// footprint estimates the memory that one command needs while it is applied, in bytes.
type footprint struct {
	operations  int64 // its own sends and settlements
	copies      int64 // what wildcards and routes add to its sends
	deadLetters int64 // of the messages that it rejects
	// scheduled is the most that one of its messages needs later, when a topic's schedule publishes it.
	scheduled int64
	writes    int64 // what the copies write to the store
	// deadLetterWrites is what the dead letters write whose messages stay in other subscriptions.
	deadLetterWrites int64
}

func (f *footprint) fitsInto(em *entryMemory) bool {
	return em.fits(f.copies+f.deadLetters, f.operations) && em.fits(f.scheduled, 0) && f.writes <= maxEntryWrites
}

// charge counts the footprint of a command that is about to run.
func (am *admission) charge(f *footprint) {
	am.entry.memory.add(f)
	am.totals.countCopies(uint64(f.writes))
}

// checkSendMemory refuses a single send to a whose copies do not fit, and otherwise sets p.footprint.
func (am *admission) checkSendMemory(p *plan, a *address, s sent) *command.Refusal {
	if !am.cluster.has(command.EntriesFitMemory) || !am.multiplies(a) {
		return nil
	}
	var from *clientKey
	if p.conn != nil {
		from = &p.conn.identity
	}
	var f footprint
	am.addSend(&f, a, s, from)
	if !f.fitsInto(&am.entry.memory) {
		// This text is stored, so it can change only with a feature level.
		return refusal(command.CondTooLarge, "wildcard subscriptions and routes would copy this message's properties "+
			"more often than a node has memory for: move data into the body, or raise the setting memory")
	}
	p.footprint.copies = f.copies
	p.footprint.writes = f.writes
	return nil
}

// checkCommitMemory does the same for a transaction.
func (am *admission) checkCommitMemory(c *command.Commit, p *plan) *command.Refusal {
	if !am.cluster.has(command.EntriesFitMemory) {
		return nil
	}
	var f footprint
	for i := range c.Settles {
		f.operations += settlementPeak
		if s := &c.Settles[i]; s.Outcome == command.Rejected {
			am.addDeadLetter(&f, am.clients.linkOf(p.conn, s), s.Ref, s.Reason)
		}
		if !f.fitsInto(&am.entry.memory) {
			return refusal(command.CondLimit, "with the dead letters, a node has memory for only %d of its %d "+
				"settlements: use smaller transactions, or raise the setting memory", i, len(c.Settles))
		}
	}
	var planned demands
	for i := range c.Sends {
		if p.ids[i].known {
			continue
		}
		a := am.targetOrPlanned(&c.Sends[i], &planned)
		am.addSend(&f, a, p.sent(c, i), &p.conn.identity)
		if p.ids[i].body == conflictBody {
			f.deadLetters += forwardPeak(a, msgcodec.SplitHead(c.Sends[i].Message).Size, deathBytes+len(a.name))
		}
		if !f.fitsInto(&am.entry.memory) {
			return refusal(command.CondLimit, "with the copies for wildcard subscriptions and routes, a node has memory "+
				"for only %d of its %d messages: use smaller transactions, or raise the setting memory", i, len(c.Sends))
		}
	}
	p.footprint = f
	return nil
}

// checkBranchMemory does the same for the commit of a prepared transaction. Its prepare has passed checkCommitMemory,
// and the state's growth since then is ignored. So only further subscriptions or routes, or less memory, can stop it.
func (am *admission) checkBranchMemory(b *branch, p *plan) *command.Refusal {
	if !am.cluster.has(command.EntriesFitMemory) {
		return nil
	}
	empty := am.entry.memory
	empty.used = 0
	var f footprint
	var planned demands
	for i := range b.sends {
		s := sent{message: b.sends[i].Message, user: b.senders.userOf(i, b.owner.principal)}
		am.addSend(&f, am.targetOrPlanned(&b.sends[i], &planned), s, &b.owner)
		if !f.fitsInto(&empty) {
			return refusal(command.CondLimit, "the transaction stays prepared: with the copies for the present wildcard "+
				"subscriptions and routes, a node has memory for only %d of its %d messages; remove some of those or "+
				"raise the setting memory, and commit again", i, len(b.sends))
		}
	}
	p.footprint.copies = f.copies
	p.footprint.writes = f.writes
	return nil
}

// addDeadLetter adds the rejection of a delivery, if l holds it.
func (am *admission) addDeadLetter(f *footprint, l *link, ref command.DeliveryRef, description string) {
	di := am.deliveries.held(l, ref)
	if di == 0 {
		return
	}
	mi := am.deliveries.records.At(di).message
	head, _ := am.store.headAndNote(mi)
	death := deathBytes + min(len(description), maxDescription) + 3*len(l.sub.address.name)
	overlay := len(am.deliveries.overlayOf(l.sub, mi)) + death
	f.deadLetters += forwardPeak(l.sub.address, len(head), overlay)
	if am.sharesMessage(l.sub, mi) {
		f.deadLetterWrites += int64(copyWrites + len(head) + overlay)
	}
}

// targetOrPlanned returns the address of a send, or a placeholder if the send will create it.
func (am *admission) targetOrPlanned(s *command.TxSend, planned *demands) *address {
	if a := am.addresses.targetOf(s); a != nil {
		return a
	}
	return planned.plan(s)
}

// multiplies reports whether a send to a may create more than its one message.
func (am *admission) multiplies(a *address) bool {
	return a.routed || len(a.noLocal) > 0 || len(am.addresses.wildcardTargets(a)) > 0
}

// addSend adds a message that the client from sends to a. from may be nil.
func (am *admission) addSend(f *footprint, a *address, s sent, from *clientKey) {
	head := msgcodec.SplitHead(s.message)
	f.operations += int64(sendPeak + sentTimes*len(s.message) + headTimes*head.Size)
	if s.only != nil || !am.multiplies(a) {
		return
	}
	c := copyShape{head: head.Size, from: from}
	c.hasTimer = expiryOf(&head, &am.cluster.wall) != 0 || dueAt(&head, &am.cluster.wall) != 0
	c.hasPayer = am.access.accounts.find(s.user).payer() != nil
	if !a.routed {
		am.addArrival(f, a, s, &c)
		return
	}
	for _, at := range am.routes.follow(a.name, s).arrivals {
		c.overlay = 0
		if at.via != nil {
			c.overlay = len(at.via.overlay)
		}
		am.addArrival(f, am.addresses.byName[at.address], s, &c)
	}
}

// copyShape has all that decides the memory of a message's next copy.
type copyShape struct {
	head, overlay      int // sizes in bytes
	hasTimer, hasPayer bool
	from               *clientKey
	copied             bool   // the message has a copy already
	previous           *rules // of the last address that got the message, or nil
}

// addArrival adds the copies that admitSent makes.
func (am *admission) addArrival(f *footprint, a *address, s sent, c *copyShape) {
	var later footprint
	published := f
	if c.hasTimer && am.addresses.schedules(a, s.message) {
		am.addCopy(f, a, c)
		published = &later
	}
	am.addresses.withWildcards(a, func(to *address) bool {
		if !to.topic || to.liveSubs > 0 {
			am.addCopy(published, to, c)
		}
		return true
	})
	f.scheduled = max(f.scheduled, later.copies)
	f.writes = max(f.writes, later.writes) // a message that never fits would hold up later ones
}

// addCopy adds a message in one address. The first address gets the message itself, which is no copy.
func (am *admission) addCopy(f *footprint, to *address, c *copyShape) {
	for _, s := range to.noLocal {
		if c.from != nil && s.ignores(c.from) && s.unread() > 0 {
			f.copies += deliveryPeak
		}
	}
	previous, r := c.previous, am.policies.rulesOf(to)
	c.previous = r
	if previous == nil {
		return
	}
	peak := copyPeak + c.head + c.overlay
	for _, has := range [...]bool{c.overlay > 0, c.hasPayer, c.hasTimer || r.defaultTTL != 0 || r.maxTTL != 0} {
		if has {
			peak += extraPeak
		}
	}
	if r.defaultTTL != previous.defaultTTL || r.maxTTL != previous.maxTTL {
		peak += c.head // the changes share only equal records
	}
	f.copies += int64(peak)
	f.writes += int64(copyWrites + c.head + c.overlay)
	if !c.copied {
		c.copied = true
		f.writes += int64(2 * c.head) // the original's, in the log and in the store
	}
}
