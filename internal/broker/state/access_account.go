package state

import "github.com/oncemq/oncemq/internal/broker/command"

// An account adds up what one user takes from the cluster. The sums are not stored: each address and subscription names
// its creator, and each message that counts names its sender, so Load adds them up again.
//
// A message counts only if its sender had a quota of stored bytes at the time. That keeps the bookkeeping off the path
// of everybody else's messages.

// account belongs to a name, and so outlives the deletion of its user.
type account struct {
	name   string
	slot   uint32
	quotas command.Quotas
	queues int    // addresses and subscriptions
	bytes  uint64 // of stored messages
	// preparedBytes is the size of the sends in the user's prepared transactions, and preparedTo counts them by address.
	preparedBytes uint64
	preparedTo    reservations
	clock         sendClock
	recent        sendCounter
}

// accounts has those of all users.
type accounts struct {
	byName map[string]*account
	bySlot []*account
	// payers has the slot of the account for each message that counts. It holds no pointers, like the slabs.
	payers map[uint32]uint32
}

func newAccounts() accounts {
	as := accounts{byName: make(map[string]*account), payers: make(map[uint32]uint32)}
	as.of("") // of the broker and its operator, which have no quotas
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

// find is like of but changes nothing. A user without an account has no quotas, and gets the broker's.
func (as *accounts) find(user string) *account {
	if x := as.byName[user]; x != nil {
		return x
	}
	return as.bySlot[0]
}

// limited reports whether a quota can make the state refuse the user's sends.
func (x *account) limited() bool { return x.quotas.Queues != 0 || x.quotas.StoredBytes != 0 }

// payer returns x if the messages that its user sends now are to be counted, and nil otherwise.
func (x *account) payer() *account {
	if x.quotas.StoredBytes == 0 {
		return nil
	}
	return x
}

// charge counts a message of a against x.
func (as *accounts) charge(x *account, a *address, mi, size uint32) {
	as.payers[mi] = x.slot
	x.bytes += uint64(size)
	a.charged++
}

// refund undoes charge, if the message counts at all.
func (as *accounts) refund(a *address, mi, size uint32) {
	if x := as.payerOf(mi); x != nil {
		delete(as.payers, mi)
		x.bytes -= uint64(size)
		a.charged--
	}
}

// detach forgets who pays for a message that is paged out. The message still counts.
func (as *accounts) detach(mi uint32) { delete(as.payers, mi) }

// attach undoes detach.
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

// reserve counts the sends of a prepared transaction, because its commit cannot be refused.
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

func (a *address) setCreator(x *account) {
	a.creator = x
	x.queues++
}

// forgetQueues stops counting an address that is being deleted, and its subscriptions.
func (as *accounts) forgetQueues(a *address) {
	if a.creator != nil {
		a.creator.queues--
		a.creator = nil
	}
	for _, s := range a.subs {
		if !s.dying {
			as.of(s.key.principal).queues--
		}
	}
}

// attributes reports whether the state records x as the creator of what it creates. It does so with or without a
// quota, so that one that is set later finds the right count.
func (ac *accessControl) attributes(x *account) bool {
	return ac.cluster.since(command.Level3) && ac.users[x.name] != nil
}

// noteCreator counts a new address against the user that has created it.
func (ac *accessControl) noteCreator(a *address, x *account) {
	if ac.attributes(x) && countsAsQueue(a.name, a.routing()) {
		a.setCreator(x)
	}
}

// countsAsQueue is false for the topics that exist only for the sake of their subscriptions, which count themselves.
func countsAsQueue(name string, routing command.Routing) bool {
	return routing != command.Multicast || !command.IsWildcard(name) && !isEvents(name)
}

// creatorOf returns the account of the user that a QueueCreate comes from.
func (ac *accessControl) creatorOf(c *command.QueueCreate, p *plan) *account {
	if p.conn != nil {
		return p.conn.account
	}
	if ac.users[c.User] == nil {
		return ac.accounts.find("")
	}
	return ac.accounts.of(c.User)
}

// reviewQuotas brings a user's account up to date after a change of its access.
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

// Usage is how much of its limits a user has used.
type Usage struct {
	Connections, Queues int
	// StoredBytes includes prepared sends. It and SendRate, the messages in the last full second, are only measured
	// while the user has that quota.
	StoredBytes, SendRate uint64
}

// Usage returns a user's usage at the civil time now, in ms.
func (m *Machine) Usage(user string, now int64) Usage {
	u := Usage{Connections: int(m.clients.connsOf[user])}
	if x := m.access.accounts.byName[user]; x != nil {
		u.Queues = m.addresses.queuesOf(x)
		u.SendRate = x.recent.lastSecond(m.cluster.second() + uint32(m.cluster.age(m.cluster.second(), now)))
		if u.StoredBytes = x.bytes; x.payer() != nil {
			u.StoredBytes += x.preparedBytes
		}
	}
	return u
}
