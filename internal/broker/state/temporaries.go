package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/varint"
)

// An incarnation is the ID of an address from its creation to its deletion. A temporary address's lifetime is the
// AMQP lifetime policy that decides when it is deleted. The mark methods queue an object to be written to disk at
// the end of the log entry.

// temporaryTable knows who owns each temporary address. Its fields are rebuilt from the records of the addresses.
type temporaryTable struct {
	entry     *entry
	cluster   *clusterState
	access    *accessControl
	addresses *addressTable

	byOwner compact.Groups[string, temporaryByAge] // by principal
	named   compact.Sorted[temporaryByAge]         // those that their clients have named
	absent  absentOwners
	changes []command.TemporaryChange // of the current entry
}

// maxTemporary limits the temporary addresses of one connection, because the entry that ends it deletes them
// all.
const maxTemporary = 1024

// temporary is the extra state of a temporary queue or topic. Any client may send to such an address, but only
// the connection that owns it may consume from it. It is deleted with all its messages when its lifetime or its
// connection ends.
//
// An address that a policy auto-deletes, or a queue with a disposal, has this state too, but no owner.
type temporary struct {
	owner  *conn        // nil for an auto-delete address, and while the owner is absent
	absent *absentOwner // set while a named temporary address waits for its client
	// number of the link that created it; 0 if that link has ended or there was none; see also neverUsed
	creatorLink uint32
	lifetime    command.Lifetime
	// senders are the attached sender links, sorted by connection and link number. They are notified of the
	// deletion.
	senders []*sender
}

// newName returns the name of a new temporary address: its incarnation, and a hash that cannot be guessed
// without the cluster's secret seed. The name depends only on the log, so all nodes compute the same. The hash
// includes the timeline, which changes with each restore, because incarnations can repeat after a restore.
func (tt *temporaryTable) newName(kind command.Dynamic, inc command.Incarnation) string {
	prefix := command.TemporaryQueuePrefix
	if kind == command.DynamicTopic {
		prefix = command.TemporaryTopicPrefix
	}
	b := append([]byte(prefix), tt.access.userSeed[:]...)
	b = append(b, tt.cluster.id[:]...)
	b = binary.BigEndian.AppendUint16(b, tt.cluster.timeline)
	b = binary.BigEndian.AppendUint64(b, uint64(inc))
	sum := sha256.Sum256(b)
	return fmt.Sprintf("%s%016x-%x", prefix, uint64(inc), sum[:8])
}

// checkDynamic checks a request to create a temporary address, which AMQP calls a dynamic node.
func (tt *temporaryTable) checkDynamic(
	kind command.Dynamic, until command.Lifetime, address string, c *conn,
) *command.Refusal {
	switch {
	case kind > command.DynamicReplies, kind == command.DynamicReplies && !tt.cluster.has(command.ReplyQueues):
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
	return tt.addresses.queuesOverQuota(c.account, 1)
}

// checkOwner refuses access to a temporary address that c does not own. Both a and c may be nil.
func checkOwner(a *address, c *conn) *command.Refusal {
	if a != nil && a.owned() && (a.temporary.owner != c || c == nil) {
		return refusal(command.CondLocked, "%s belongs to another connection, and only that one may receive from it", a.name)
	}
	return nil
}

// owned reports whether a is a temporary address with an owner, as opposed to an ordinary or auto-delete
// address.
func (a *address) owned() bool {
	return a.temporary != nil && (a.temporary.owner != nil || a.temporary.absent != nil)
}

// create creates a temporary queue or topic with a generated name.
func (tt *temporaryTable) create(
	inc command.Incarnation, c *conn, creatorLink uint32, kind command.Dynamic, until command.Lifetime,
) *address {
	routing := command.Anycast
	if kind == command.DynamicTopic {
		routing = command.Multicast
	}
	a := tt.addresses.addAddress(inc, tt.newName(kind, inc), routing)
	if !c.freeReplies(kind) {
		tt.access.noteCreator(a, c.account)
	}
	a.own(c, creatorLink, until)
	tt.list(a)
	return a
}

// createNamed creates a temporary queue or topic that the client has named. No link created it, so it
// lasts as long as its connection.
func (tt *temporaryTable) createNamed(inc command.Incarnation, name string, c *conn) {
	a := tt.addresses.addAddress(inc, name, command.TemporaryRouting(name))
	tt.access.noteCreator(a, c.account)
	a.own(c, 0, command.UntilClosed)
	tt.list(a)
}

// own makes c the owner of the temporary address a.
func (a *address) own(c *conn, creatorLink uint32, until command.Lifetime) {
	a.temporary = &temporary{owner: c, creatorLink: creatorLink, lifetime: until}
	c.addTemporary(a)
}

// addTemporary lists an address that c now owns.
func (c *conn) addTemporary(a *address) {
	c.temporary = append(c.temporary, a) // stays sorted, because incarnations rise
	if link := a.temporary.creatorLink; link != 0 {
		if c.created == nil {
			c.created = make(map[uint32][]*address)
		}
		c.created[link] = append(c.created[link], a)
	}
}

// removeTemporary undoes addTemporary.
func (c *conn) removeTemporary(a *address) {
	c.temporary = deleteSorted(c.temporary, a, compareAddresses)
	c.forgetCreated(a)
}

// forgetCreated removes a from c.created.
func (c *conn) forgetCreated(a *address) {
	link := a.temporary.creatorLink
	if rest := deleteSorted(c.created[link], a, compareAddresses); rest != nil {
		c.created[link] = rest
	} else {
		delete(c.created, link)
	}
}

// forgetCreatorLink records that the link which created an owned address has ended.
func (a *address) forgetCreatorLink() {
	t := a.temporary
	t.owner.forgetCreated(a)
	t.creatorLink = 0
}

func compareSenders(a, b *sender) int {
	return cmp.Or(cmp.Compare(a.conn.id, b.conn.id), cmp.Compare(a.number, b.number))
}

// joinTemporary attaches the sender x to the temporary address a.
func (x *sender) joinTemporary(a *address) {
	x.address = a
	a.temporary.senders = insertSorted(a.temporary.senders, x, compareSenders)
}

// removeSender undoes joinTemporary.
func (tt *temporaryTable) removeSender(x *sender) {
	if x.address == nil {
		return
	}
	t := x.address.temporary
	tt.addresses.considerDeletion(x.address)
	t.senders = deleteSorted(t.senders, x, compareSenders)
	x.address = nil
}

// lifetimeEnded reports whether a temporary address meets the deletion condition of its lifetime policy. It is
// always false for UntilClosed.
func (t *temporary) lifetimeEnded(a *address) bool {
	unlinked, empty := len(a.allLinks)+len(t.senders) == 0, a.depth+a.scheduled().Messages == 0
	switch t.lifetime {
	case command.UntilUnlinked:
		return unlinked
	case command.UntilEmpty:
		return t.creatorLink == 0 && empty
	case command.UntilUnlinkedAndEmpty:
		return unlinked && empty
	case command.UntilClosed: // jobs.endCreatorLink or jobs.endTemporaries deletes it
	}
	return false
}

// checkCreatorLink refuses a new link to a temporary address if it has the same session and name as the link
// that created the address. The new link would replace the old one, and ending the old one would delete the
// address.
func checkCreatorLink(p *plan, name string, sender bool) *command.Refusal {
	if p.address == nil || p.address.temporary == nil || p.address.temporary.owner != p.conn || p.session == nil {
		return nil
	}
	creatorLink := p.address.temporary.creatorLink
	l, x := p.conn.links[creatorLink], p.conn.senders[creatorLink]
	replacesConsumer := !sender && l != nil && p.session.links[name] == l
	replacesSender := sender && x != nil && x.stream != nil && p.session.streams[name] == x.stream
	if replacesConsumer || replacesSender {
		return refusal(command.CondIllegalState,
			"the link %+.300q created %s, which is deleted with it: attach to it with another link name",
			name, p.address.name)
	}
	return nil
}

// forget takes a deleted temporary address from its owner, and drops its lifetime.
func (tt *temporaryTable) forget(a *address) {
	if a.owned() {
		tt.unlist(a)
	}
	tt.disown(a)
	a.temporary = nil
}

// temporary loads the part of an address's record that only temporary and auto-delete addresses have.
// Connection ID 0 means that no connection owns the address.
func (m *loader) temporary(a *address, v *varint.Reader) error {
	id := command.ConnID(v.Uint())
	creatorLink := uint32(v.Uint())
	until := command.Lifetime(v.Byte())
	if owner := m.clients.conns[id]; owner != nil {
		a.own(owner, creatorLink, until)
	} else if id == 0 {
		a.temporary = &temporary{creatorLink: creatorLink, lifetime: until}
		if command.IsNamedTemporary(a.name) {
			m.temporaries.absent.add(a, processKey{clientKey{v.Text(), v.Text()}, readID(v)}, v.Int())
			if v.Len() > 0 {
				a.temporary.absent.roles = command.ReadRoles(v)
			}
		}
	} else {
		return missing("the connection")
	}
	for _, s := range m.awaiting[a.inc] {
		s.joinTemporary(a)
	}
	delete(m.awaiting, a.inc)
	return nil
}
