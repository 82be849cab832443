package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
)

// A named temporary address is a temporary queue or topic whose name the client chose. If its connection is lost,
// it waits for a grace period, so that the same client process can take it back on a new connection. Uptime is the
// cluster's second clock, which pauses while the cluster is down.

// graceTemporaryReset is how long, in ms of uptime, named temporary addresses wait for a client that has reset
// its connection. It is longer than graceReset, because Open MQ's client needs 6 to 15 s to reconnect.
const graceTemporaryReset = 20_000

// temporaryGrace returns how long, in ms, a connection's named temporary addresses wait for their client to
// reconnect.
func (c endCause) temporaryGrace() int64 {
	if c == endReset {
		return graceTemporaryReset
	}
	return c.grace()
}

// processKey identifies one client process across its connections. The process chooses its nonce randomly when
// it starts.
type processKey struct {
	client clientKey
	nonce  [16]byte
}

func (c *conn) process() processKey { return processKey{c.client.key, c.nonce} }

// absentOwner is a client process that has lost its connection, with the named temporary addresses that wait
// for it. It is stored in the records of those addresses.
type absentOwner struct {
	key       processKey
	roles     []string   // the own roles of its last connection
	until     int64      // uptime at which the addresses are deleted
	addresses []*address // sorted by incarnation, which is their order of creation; never empty
	timer     int        // index + 1 in absentOwners.due
}

func (x *absentOwner) HeapKey(int) int64  { return x.until }
func (x *absentOwner) HeapIndex(int) *int { return &x.timer }

func (x *absentOwner) Before(other *absentOwner) bool {
	if a, b := x.key.client, other.key.client; a != b {
		return a.principal < b.principal || (a.principal == b.principal && a.container < b.container)
	}
	return slices.Compare(x.key.nonce[:], other.key.nonce[:]) < 0
}

func (x *absentOwner) encode(dst []byte) []byte {
	dst = putString(putString(dst, x.key.client.principal), x.key.client.container)
	dst = putInt(append(dst, x.key.nonce[:]...), x.until)
	if len(x.roles) > 0 {
		dst = command.AppendRoles(dst, x.roles)
	}
	return dst
}

// absentOwners lists the disconnected owners of temporary addresses.
type absentOwners struct {
	byKey map[processKey]*absentOwner
	due   timers.Heap[*absentOwner]
}

// add makes a temporary address wait for a process until the uptime until. If other addresses already wait for
// that process, their deadline applies. Addresses must be added in the order of their creation.
func (t *absentOwners) add(a *address, key processKey, until int64) {
	x := t.byKey[key]
	if x == nil {
		x = &absentOwner{key: key, until: until}
		t.byKey[key] = x
		t.due.Update(x, false)
	}
	x.addresses = append(x.addresses, a)
	a.temporary.absent = x
}

// remove undoes add, if the address is waiting.
func (t *absentOwners) remove(a *address) {
	x := a.temporary.absent
	if x == nil {
		return
	}
	a.temporary.absent = nil
	x.addresses = deleteSorted(x.addresses, a, compareAddresses)
	if len(x.addresses) == 0 {
		delete(t.byKey, x.key)
		t.due.Update(x, true)
	}
}

// disown detaches a temporary address from its connection or absent owner.
func (tt *temporaryTable) disown(a *address) {
	tt.absent.remove(a)
	if t := a.temporary; t.owner != nil {
		t.owner.removeTemporary(a)
		t.owner = nil
	}
}

// awaitOwner keeps a temporary address of an ending connection for the client's next connection. It returns
// false if the address must be deleted instead.
func (tt *temporaryTable) awaitOwner(a *address, cause endCause) bool {
	c, grace := a.temporary.owner, cause.temporaryGrace()
	if grace == 0 || c.nonce == noNonce || !command.IsNamedTemporary(a.name) {
		return false
	}
	tt.disown(a)
	tt.absent.add(a, c.process(), tt.cluster.uptime+grace)
	a.temporary.absent.roles = c.roles
	tt.addresses.markAddress(a)
	tt.entry.steps++
	return true
}

// returnTo gives a new connection the temporary addresses that were waiting for its client.
func (tt *temporaryTable) returnTo(c *conn) {
	x := tt.absent.byKey[c.process()]
	if x == nil {
		return
	}
	for _, a := range slices.Clone(x.addresses) {
		tt.disown(a)
		a.temporary.owner = c
		c.addTemporary(a)
		tt.addresses.markAddress(a)
		tt.entry.steps++
	}
}
