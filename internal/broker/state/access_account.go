package state

import "github.com/oncemq/oncemq/internal/broker/command"

// An account adds up the resources that one user consumes, so that they can be checked against the user's
// quotas. The sums are not stored. Each address and subscription records its creator, and each counted message
// its sender, so Load can recompute them.
//
// A message is counted only if its sender had a stored-bytes quota when it was sent. The sender's account is
// then the message's payer. Other messages need no memory for this bookkeeping. mi is the slab index of a
// message, and 0 means none.

// account is the usage of one user name. It outlives the deletion of the user.
type account struct {
	name   string
	slot   uint32 // index in accounts.bySlot
	quotas command.Quotas
	queues int    // number of addresses and subscriptions that the user has created
	bytes  uint64 // total size of the user's counted messages
	// preparedBytes is the size of the sends in the user's prepared transactions, and preparedTo counts them by address.
	preparedBytes uint64
	preparedTo    reservations
	clock         sendClock   // enforces the send-rate quota
	recent        sendCounter // measures the send rate, for display
}

// accounts holds the accounts of all users.
type accounts struct {
	byName map[string]*account
	bySlot []*account
	// payers maps the slab index of each counted message to the slot of its account. It holds no pointers, so
	// the garbage collector need not scan it.
	payers map[uint32]uint32
}

func newAccounts() accounts {
	as := accounts{byName: make(map[string]*account), payers: make(map[uint32]uint32)}
	as.of("") // slot 0: the account of the broker and its operator, which has no quotas
	return as
}

// of returns a user's account, which it creates if necessary.
func (as *accounts) of(user string) *account {
	x := as.byName[user]
	if x == nil {
		x = &account{name: user, slot: uint32(len(as.bySlot)), preparedTo: reservations{}}
		as.byName[user], as.bySlot = x, append(as.bySlot, x)
	}
	return x
}

// find is like of, but creates no account. A user without an account has no quotas, so find returns the
// broker's.
func (as *accounts) find(user string) *account {
	if x := as.byName[user]; x != nil {
		return x
	}
	return as.bySlot[0]
}

// limited reports whether a quota can make the state refuse the user's sends.
func (x *account) limited() bool { return x.quotas.Queues != 0 || x.quotas.StoredBytes != 0 }

// payer returns x if its user's new messages must be counted, and nil otherwise.
func (x *account) payer() *account {
	if x.quotas.StoredBytes == 0 {
		return nil
	}
	return x
}

// charge counts the message mi of address a against x.
func (as *accounts) charge(x *account, a *address, mi, size uint32) {
	as.payers[mi] = x.slot
	x.bytes += uint64(size)
	a.charged++
}

// refund undoes charge. It does nothing for a message that is not counted.
func (as *accounts) refund(a *address, mi, size uint32) {
	if x := as.payerOf(mi); x != nil {
		delete(as.payers, mi)
		x.bytes -= uint64(size)
		a.charged--
	}
}

// detach drops the payers entry of a message that is being paged out of memory, because its slab index will be
// reused. Its bytes still count against the account.
func (as *accounts) detach(mi uint32) { delete(as.payers, mi) }

// attach undoes detach when the message is paged in again.
func (as *accounts) attach(mi uint32, payer string) { as.payers[mi] = as.of(payer).slot }

// payerOf returns the account that a message counts against, or nil.
func (as *accounts) payerOf(mi uint32) *account {
	if len(as.payers) == 0 {
		return nil
	}
	if slot, ok := as.payers[mi]; ok {
		return as.bySlot[slot]
	}
	return nil
}

// reserve counts the sends of a prepared transaction in advance, because its commit cannot be refused.
func (x *account) reserve(sends []command.TxSend) {
	x.preparedTo.add(sends)
	for i := range sends {
		x.preparedBytes += uint64(len(sends[i].Message))
	}
}

// release undoes reserve.
func (x *account) release(sends []command.TxSend) {
	x.preparedTo.remove(sends)
	for i := range sends {
		x.preparedBytes -= uint64(len(sends[i].Message))
	}
}

// setCreator counts a against the quota of queues of x.
func (a *address) setCreator(x *account) {
	a.creator = x
	x.queues++
}

// forgetQueues stops counting an address that is being deleted, and its subscriptions, against their creators'
// quotas.
func (as *accounts) forgetQueues(a *address) {
	if a.creator != nil {
		a.creator.queues--
		a.creator = nil
	}
	for _, s := range a.subs {
		if !s.deleting {
			as.of(s.key.principal).queues--
		}
	}
}

// recordsCreator reports whether new addresses and subscriptions are recorded as created by x. They are
// recorded even if x has no quota, so that a quota that is set later starts from the right count.
func (ac *accessControl) recordsCreator(x *account) bool {
	return ac.cluster.has(command.RecordedCreators) && ac.users[x.name] != nil
}

// noteCreator counts a new address against the user that created it.
func (ac *accessControl) noteCreator(a *address, x *account) {
	if ac.recordsCreator(x) && countsAsQueue(a.name, a.routing()) {
		a.setCreator(x)
	}
}

// countsAsQueue reports whether an address counts against the quota of queues. Wildcard and event topics do
// not: they exist only for their subscriptions, which are counted instead.
func countsAsQueue(name string, routing command.Routing) bool {
	return routing != command.Multicast || (!command.IsWildcard(name) && !isEvents(name))
}

// creatorOf returns the account of the user who issued a QueueCreate, over a connection or through the admin
// API.
func (ac *accessControl) creatorOf(c *command.QueueCreate, p *plan) *account {
	if p.conn != nil {
		return p.conn.account
	}
	if ac.users[c.User] == nil {
		return ac.accounts.find("")
	}
	return ac.accounts.of(c.User)
}

// reviewQuotas copies a user's quotas to its account after a change to its access record.
func (ac *accessControl) reviewQuotas(user string) {
	var now command.Quotas
	if a := ac.granted[user]; a != nil {
		now = a.Limits.Quotas
	}
	if now == ac.accounts.find(user).quotas {
		return
	}
	x := ac.accounts.of(user)
	if now.SendRate != x.quotas.SendRate {
		ac.resetSendClock(x)
	}
	x.quotas = now
}

// Usage is a user's consumption of the resources that have limits.
type Usage struct {
	Connections, Queues int
	// StoredBytes includes prepared sends. SendRate is the number of messages sent in the last full second.
	// Each is measured only while the user has that quota.
	StoredBytes, SendRate uint64
	// LeftoverBytes is the memory cost of the user's leftovers.
	LeftoverBytes uint64
}

// Usage returns a user's usage. now is the current wall-clock time in ms.
func (v *View) Usage(user string, now int64) Usage {
	u := Usage{Connections: v.clients.countOf(user), LeftoverBytes: v.totals.leftovers.bytesOf(user)}
	if x := v.access.accounts.byName[user]; x != nil {
		u.Queues = v.addresses.queuesOf(x)
		u.SendRate = x.recent.lastSecond(v.cluster.second() + uint32(v.cluster.age(v.cluster.second(), now)))
		u.StoredBytes = x.bytes
		if x.payer() != nil {
			u.StoredBytes += x.preparedBytes
		}
	}
	return u
}
