package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxTemporary bounds the temporary nodes of one connection: they all go in the entry that ends it [4.2].
const maxTemporary = 1024

// temporary is what a temporary queue or topic has besides. Only the connection that owns it may consume from it,
// anybody may send to it. It goes, with all its messages, when its lifetime is over, or with its connection. A dying
// one has none of this any more. An address that goes by a policy (command.AutoDelete) has this too, but no owner.
type temporary struct {
	owner  *conn    // nil: nobody's, or its owner is absent
	absent *absence // set while a named one waits for its client
	maker  uint32   // number of the link that made it, 0: that is gone
	until  command.Lifetime
	// senders are those attached to it, by connection and number: they are told when it goes.
	senders []*sender
}

// temporaryName is the name of a new temporary node of that kind: its incarnation, and what those who don't have the
// cluster's seed can't guess. It derives from the log alone, and tells the histories of a restored cluster apart, whose
// incarnations may be equal.
func (ad *addressTable) temporaryName(kind command.Dynamic, inc command.Incarnation) string {
	prefix := command.TemporaryQueuePrefix
	if kind == command.DynamicTopic {
		prefix = command.TemporaryTopicPrefix
	}
	b := append([]byte(prefix), ad.access.userSeed[:]...)
	b = append(b, ad.cluster.id[:]...)
	b = binary.BigEndian.AppendUint16(b, ad.cluster.history)
	b = binary.BigEndian.AppendUint64(b, uint64(inc))
	sum := sha256.Sum256(b)
	return fmt.Sprintf("%s%016x-%x", prefix, uint64(inc), sum[:8])
}

// checkDynamic checks the making of a temporary node.
func (ad *addressTable) checkDynamic(
	kind command.Dynamic, until command.Lifetime, address string, c *conn,
) *command.Refusal {
	switch {
	case kind > command.DynamicReplies, kind == command.DynamicReplies && !ad.cluster.since(command.Level3):
		return refusal(command.CondNotImplemented, "a dynamic node that is neither queue nor topic isn't supported")
	case until > command.UntilUnlinkedAndEmpty:
		return refusal(command.CondNotImplemented, "this lifetime of a dynamic node isn't supported")
	case address != "":
		return refusal(command.CondInvalid, "the broker chooses a dynamic node's address, but %+.300q was requested", address)
	case len(c.temporary) >= maxTemporary:
		return refusal(command.CondLimit, "this connection has %d temporary queues and topics, which is the limit; "+
			"close some of the links that created them", maxTemporary)
	case c.freeReplies(kind):
		return nil
	}
	return ad.queuesOverQuota(c.account, 1)
}

// checkOwner refuses consumers of other connections.
func checkOwner(a *address, c *conn) *command.Refusal {
	if a != nil && a.owned() && (a.temporary.owner != c || c == nil) {
		return refusal(command.CondLocked, "%s belongs to another connection, and only that one may receive from it", a.name)
	}
	return nil
}

// owned says that an address is a connection's temporary node.
func (a *address) owned() bool {
	return a.temporary != nil && (a.temporary.owner != nil || a.temporary.absent != nil)
}

// autoDeletes reports whether an address was created under auto-delete and has been used.
func (a *address) autoDeletes() bool {
	return a.temporary != nil && !a.owned() && a.temporary.maker != unused
}

// The maker of an address that is nobody's: unused says that it has had neither a link nor a message yet, and stays
// until then.
const unused = 1

// addByUse makes an address of a name because a client uses it: by a link (maker 0), or without one (unused).
func (ad *addressTable) addByUse(
	inc command.Incarnation, name string, routing command.Routing, maker uint32, user *account,
) *address {
	a := ad.addAddress(inc, name, routing)
	ad.access.noteCreator(a, user)
	if !a.wildcard && ad.policies.rulesOf(a).autoDelete {
		a.temporary = &temporary{until: command.UntilUnlinkedAndEmpty, maker: maker}
	}
	return a
}

// addTemporary makes a temporary queue or topic.
func (ad *addressTable) addTemporary(
	inc command.Incarnation, c *conn, maker uint32, kind command.Dynamic, until command.Lifetime,
) *address {
	routing := command.Anycast
	if kind == command.DynamicTopic {
		routing = command.Multicast
	}
	a := ad.addAddress(inc, ad.temporaryName(kind, inc), routing)
	if !c.freeReplies(kind) {
		ad.access.noteCreator(a, c.account)
	}
	a.own(c, maker, until)
	return a
}

// addNamedTemporary makes a temporary queue or topic that no link has made, so it lasts as long as its connection.
func (ad *addressTable) addNamedTemporary(inc command.Incarnation, name string, c *conn) {
	a := ad.addAddress(inc, name, command.TemporaryRouting(name))
	ad.access.noteCreator(a, c.account)
	a.own(c, 0, command.UntilClosed)
}

// own makes a a temporary node of c.
func (a *address) own(c *conn, maker uint32, until command.Lifetime) {
	a.temporary = &temporary{owner: c, maker: maker, until: until}
	c.temporary = append(c.temporary, a) // incarnations rise
}

func compareSenders(a, b *sender) int {
	return cmp.Or(cmp.Compare(a.conn.id, b.conn.id), cmp.Compare(a.number, b.number))
}

// joinTemporary notes that x sends to a, which is temporary.
func (x *sender) joinTemporary(a *address) {
	x.address = a
	t := a.temporary
	at, _ := slices.BinarySearchFunc(t.senders, x, compareSenders)
	t.senders = slices.Insert(t.senders, at, x)
}

// leaveTemporary undoes joinTemporary.
func (ad *addressTable) leaveTemporary(x *sender) {
	if x.address == nil {
		return
	}
	t := x.address.temporary
	ad.lapse(x.address)
	if at, found := slices.BinarySearchFunc(t.senders, x, compareSenders); found {
		t.senders = slices.Delete(t.senders, at, at+1)
	}
	x.address = nil
}

// lapse has the end of the entry look whether a's time is over: a link, a subscription or its last message has gone.
func (ad *addressTable) lapse(a *address) {
	t := a.temporary
	if t != nil && t.owner == nil && t.maker == unused {
		t.maker = 0
		ad.markAddress(a)
	}
	if !a.lapsing && (a.wildcard || t != nil && t.until != command.UntilClosed) {
		a.lapsing = true
		ad.lapsing = append(ad.lapsing, a)
	}
}

// over says that the lifetime of a temporary node is, though its connection lives.
func (t *temporary) over(a *address) bool {
	unlinked, empty := len(a.all)+len(t.senders) == 0, a.depth == 0
	switch t.until {
	case command.UntilUnlinked:
		return unlinked
	case command.UntilEmpty:
		return t.maker == 0 && empty
	case command.UntilUnlinkedAndEmpty:
		return unlinked && empty
	case command.UntilClosed: // endMaker
	}
	return false
}

// lapsed says that an address has to go: a temporary one whose lifetime is over, or one with wildcards that has no
// subscription. One that is nobody's stays while it has a durable subscription, or the policy no longer wants it gone.
func (ad *addressTable) lapsed(a *address) bool {
	t := a.temporary
	switch {
	case a.dying:
		return false
	case a.wildcard:
		return len(a.subs) == 0
	}
	if t == nil || !t.over(a) {
		return false
	}
	return t.owner != nil || t.maker != unused && a.living == 0 && ad.policies.rulesOf(a).autoDelete &&
		ad.branches.reservedAt(a).messages == 0
}

// checkMaker refuses to attach a link in the place of the one that made the node that it is to be attached to, which
// would go with that.
func checkMaker(p *plan, name string, sender bool) *command.Refusal {
	if p.address == nil || p.address.temporary == nil || p.address.temporary.owner != p.conn || p.session == nil {
		return nil
	}
	maker := p.address.temporary.maker
	l, x := p.conn.links[maker], p.conn.senders[maker]
	if !sender && l != nil && p.session.links[name] == l ||
		sender && x != nil && x.stream != nil && p.session.streams[name] == x.stream {
		return refusal(command.CondIllegalState,
			"the link %+.300q created %s, which is deleted with it: attach to it with another link name",
			name, p.address.name)
	}
	return nil
}

// clearLapsing empties the list that lapse fills, and takes deleted subscriptions out of touched.
func (ad *addressTable) clearLapsing() {
	ad.lapsing = emptied(ad.lapsing)
	ad.touched = slices.DeleteFunc(ad.touched, func(s *subscription) bool {
		s.touched = !s.over()
		return !s.touched
	})
}
