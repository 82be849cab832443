package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
	"github.com/oncemq/oncemq/internal/varint"
)

// A branch is a prepared transaction, and its xid is the name that its owner gave it. A decided branch is retained
// for a while, so that a repeated request gets the same answer. Steady time is wall-clock time without the jumps
// caused by an operator who sets the clock. A step is the unit in which the work of a log entry is limited, roughly
// the cost of touching one message.

// branchTable holds prepared transactions and remembers how they were decided. The transactions component
// prepares and decides them.
type branchTable struct {
	writer  *writer
	entry   *entry
	cluster *clusterState
	totals  *totals
	access  *accessControl
	routes  *routeTable

	byUser   map[string]*userBranches // by principal
	byTx     map[command.TxID]*branch
	waiting  compact.Sorted[*branch] // those in userBranches.waiting of all users
	retained timers.Heap[*branch]    // decided branches, ordered by when they are forgotten
	reserved reservations            // capacity for the sends of undecided branches
	released []string                // the addresses in which the current entry has ended reservations

	dirty dirtyBranches
}

// dirtyBranches lists what the current entry has changed in branchTable, for flush to write.
type dirtyBranches struct {
	branches []*branch
}

// Limits for each user. maxPrepared counts the undecided transactions, and those that an operator has decided but
// whose owner has not been told yet. maxDecided counts the other decided transactions, which are remembered so that
// a repeated decision gets the same answer (rule C15 in internal/rules.md).
const (
	maxPrepared = 10_000
	maxDecided  = 20_000
)

// branch is a transaction that was prepared. The name comes from XA, where it is this broker's branch of a
// global transaction.
type branch struct {
	persistence
	id      uint64 // derived from the place of its Prepare command in the log
	owner   clientKey
	xid     string
	tx      command.TxID // zero if the xid is its only ID
	outcome command.TxOutcome
	// heuristic is true if an operator decided the transaction in place of its owner (C7).
	heuristic         bool
	prepared, decided int64 // wall-clock time, in ms
	// retainUntil is the steady time at which the branch is forgotten. It is 0 until the owner has been told
	// the decision.
	retainUntil int64
	timer       [2]int // its index + 1 in branchTable.retained and in userBranches.retained

	sends   []command.TxSend // like senders and settles, nil once the branch is decided
	senders senderRuns
	settles []preparedSettle
	copies  int // how many messages the current routes add to sends
}

// preparedSettle is a settlement that waits for its branch's decision. Until then, the delivery belongs to a
// holding link, which is an internal link without a client.
type preparedSettle struct {
	link uint64 // ID of the holding link
	ref  command.DeliveryRef
	command.Disposition
}

// userBranches holds the branches of one user.
type userBranches struct {
	byXID    map[string]*branch
	waiting  map[string]*branch // undecided, or decided without the owner knowing; the rest are in retained
	retained timers.Heap[*branch]
}

func (b *branch) HeapKey(int) int64         { return b.retainUntil }
func (b *branch) Before(other *branch) bool { return b.id < other.id }
func (b *branch) HeapIndex(which int) *int  { return &b.timer[which] }

// Compare orders branches by user and xid.
func (b *branch) Compare(other *branch) int {
	return cmp.Or(cmp.Compare(b.owner.principal, other.owner.principal), cmp.Compare(b.xid, other.xid))
}

// bytes returns the branch's memory cost.
func (b *branch) bytes() uint64 {
	n := branchCost + len(b.xid) + len(b.owner.container) + (len(b.sends)+len(b.settles))*operationCost
	for i := range b.sends {
		n += len(b.sends[i].Address) + len(b.sends[i].Message)
	}
	for i := range b.settles {
		n += len(b.settles[i].Reason) + len(b.settles[i].Annotations)
	}
	for _, run := range b.senders {
		n += operationCost + len(run.user)
	}
	return uint64(n)
}

// steps estimates the work of deciding the branch: one step for each operation and for each KiB.
func (b *branch) steps() int { return len(b.sends) + b.copies + len(b.settles) + int(b.bytes()>>10) }

func (b *branch) reason() string {
	switch {
	case b.heuristic:
		return command.ReasonHeuristic
	case b.outcome == command.TxRolledBack:
		return command.ReasonClient
	}
	return ""
}

// describe copies the branch's identity and outcome into an effect.
func (b *branch) describe(e *command.Effect) {
	e.Tx = b.tx
	e.Outcome = b.outcome
	e.Reason = b.reason()
	e.Wall = b.decided
	e.Detail = b.xid
}

// list returns the xids of the prepared branches in ascending order. If heuristic is true, it includes the
// heuristic outcomes that the owner has not been told yet.
func (o *userBranches) list(heuristic bool) (xids []string) {
	for _, xid := range sortedKeys(o.waiting) {
		if heuristic || o.waiting[xid].outcome == command.TxPrepared {
			xids = append(xids, xid)
		}
	}
	return xids
}

// addBranch registers a new or loaded branch and reserves capacity for its sends.
func (bt *branchTable) addBranch(b *branch) {
	user := bt.byUser[b.owner.principal]
	if user == nil {
		user = &userBranches{
			byXID: make(map[string]*branch), waiting: make(map[string]*branch),
			retained: timers.Heap[*branch]{Which: 1},
		}
		bt.byUser[b.owner.principal] = user
	}
	user.byXID[b.xid] = b
	if !b.tx.IsZero() {
		bt.byTx[b.tx] = b
	}
	bt.totals.recordBytes += b.bytes()
	bt.reserve(b)
	bt.reindex(b)
}

// reindex updates the timers and the waiting set after a change to b's retention.
func (bt *branchTable) reindex(b *branch) {
	bt.retained.Update(b, b.gone)
	user := bt.byUser[b.owner.principal]
	user.retained.Update(b, b.gone)
	if b.retainUntil == 0 && !b.gone {
		user.waiting[b.xid] = b
		bt.waiting.Add(b)
	} else {
		delete(user.waiting, b.xid)
		bt.waiting.Remove(b)
	}
}

// startRetention starts the retention period of a decided branch, because its owner is being told the decision.
// The branch cannot be forgotten right away, because that answer may be lost. If the user already has
// maxDecided retained branches, the one that expires first is forgotten.
func (bt *branchTable) startRetention(b *branch) {
	if b.retainUntil != 0 {
		return
	}
	if retained := bt.byUser[b.owner.principal].retained.Items; len(retained) >= maxDecided {
		bt.forgetBranch(retained[0])
	}
	bt.retain(b, retention)
}

// retain keeps a decided branch for ms milliseconds from now.
func (bt *branchTable) retain(b *branch, ms int64) {
	b.retainUntil = bt.cluster.wall.steady() + ms
	bt.reindex(b)
	bt.markBranch(b)
}

// confirm handles a client's confirmation that it knows of a commit. If the branch had a doubled retention, as
// after command.PrepareUnconfirmed, it shortens that to the normal period.
func (bt *branchTable) confirm(b *branch) {
	if b.retainUntil > bt.cluster.wall.steady()+retention {
		bt.retain(b, retention)
	}
}

// forgetBranch removes a decided branch.
func (bt *branchTable) forgetBranch(b *branch) {
	b.gone = true
	bt.reindex(b)
	user := bt.byUser[b.owner.principal]
	delete(user.byXID, b.xid)
	if len(user.byXID) == 0 {
		delete(bt.byUser, b.owner.principal)
	}
	delete(bt.byTx, b.tx)
	bt.totals.recordBytes -= b.bytes()
	bt.markBranch(b)
	bt.entry.steps++
}

// forgetBranches removes the branches whose retention has ended, until entry.steps reaches limit.
func (bt *branchTable) forgetBranches(limit int) {
	for bt.retained.Next() <= bt.cluster.wall.steady() && bt.entry.steps < limit {
		bt.forgetBranch(bt.retained.Items[0])
	}
}

func (bt *branchTable) markBranch(b *branch) { markDirty(&bt.dirty.branches, b, &b.persistence) }

func (bt *branchTable) flushBranches() {
	for _, b := range bt.dirty.branches {
		bt.writer.write(&b.persistence, bt.writer.idKey(keys.Branch, b.id), b.encode)
		if cap(bt.writer.valueBuf) > command.MaxPartBytes { // don't keep a buffer that held a whole transaction
			bt.writer.valueBuf = nil
		}
	}
	bt.dirty.branches = resetList(bt.dirty.branches)
}

func (b *branch) encode(dst []byte) []byte {
	dst = putString(putString(putString(dst, b.owner.principal), b.owner.container), b.xid)
	dst = putBools(append(append(dst, b.tx[:]...), byte(b.outcome)), b.heuristic)
	dst = putInt(putInt(putInt(dst, b.prepared), b.decided), b.retainUntil)
	dst = putUint(dst, uint64(len(b.settles)))
	for i := range b.settles {
		s := &b.settles[i]
		dst = putUint(putUint(putUint(dst, s.link), s.ref.Message), uint64(s.ref.Attempt))
		dst = putBools(append(dst, byte(s.Outcome)), s.Failed, s.UndeliverableHere)
		dst = putString(putString(dst, s.Reason), s.Annotations)
	}
	dst = putUint(dst, uint64(len(b.sends)))
	for i := range b.sends {
		s := &b.sends[i]
		dst = putString(append(putString(dst, s.Address), byte(s.Routing)), s.Message)
	}
	return b.senders.encode(dst)
}

func (m *loader) branch(k, v *varint.Reader) {
	b := &branch{
		persistence: persistence{stored: true}, id: k.BigEndian64(), owner: clientKey{v.Text(), v.Text()},
		xid: v.Text(),
	}
	v.Fill(b.tx[:])
	b.outcome, b.heuristic = command.TxOutcome(v.Byte()), v.Byte()&1 != 0
	b.prepared = v.Int()
	b.decided = v.Int()
	b.retainUntil = v.Int()
	for range min(v.Uint(), command.MaxTxOperations) {
		s := preparedSettle{link: v.Uint(), ref: command.DeliveryRef{Message: v.Uint(), Attempt: uint32(v.Uint())}}
		s.Outcome = command.DeliveryOutcome(v.Byte())
		readBools(v, &s.Failed, &s.UndeliverableHere)
		s.Reason = v.Text()
		s.Annotations = []byte(v.Text())
		b.settles = append(b.settles, s)
	}
	for range min(v.Uint(), command.MaxTxOperations) {
		b.sends = append(b.sends, command.TxSend{
			Address: v.Text(), Routing: command.Routing(v.Byte()), Message: []byte(v.Text()),
		})
	}
	b.senders = readSenderRuns(v, len(b.sends))
	m.branches.addBranch(b)
}

// BranchInfo describes a prepared transaction for the admin API.
type BranchInfo struct {
	Principal, ContainerID, XID string
	// Tx is zero if the transaction has no ID other than its xid.
	Tx      command.TxID
	Outcome command.TxOutcome
	// Prepared and Decided are wall-clock times in ms. Decided is 0 while Outcome is TxPrepared.
	Prepared, Decided int64
	// Sends and Holds count, by address, the messages that the transaction will store and the deliveries that
	// it will settle. Both are empty once it is decided. The caller owns the maps.
	Sends, Holds map[string]int
}

// Branches lists the prepared transactions and the heuristic outcomes that their owners have not been told yet
// (C7). The list is sorted by principal and xid.
func (v *View) Branches() []BranchInfo { return whole(v.BranchesPage(WholeList, 0)) }

func (v *View) branchInfo(b *branch) BranchInfo {
	info := BranchInfo{
		Principal: b.owner.principal, ContainerID: b.owner.container, XID: b.xid, Tx: b.tx, Outcome: b.outcome,
		Prepared: b.prepared, Decided: b.decided, Sends: map[string]int{}, Holds: map[string]int{},
	}
	for i := range b.sends {
		info.Sends[b.sends[i].Address]++
	}
	for i := range b.settles {
		if l := v.links.byID[b.settles[i].link]; l != nil {
			info.Holds[l.sub.address.name]++
		}
	}
	return info
}

// reservedAt returns the capacity that prepared transactions have reserved in a. Below feature level 3 they
// reserve none.
func (bt *branchTable) reservedAt(a *address) reservation {
	if len(bt.reserved) == 0 || !bt.cluster.has(command.PreparedSendsReserve) {
		return reservation{}
	}
	return bt.reserved[a.name]
}

// reserveSteps charges steps to the current log entry's budget for branches. If the budget does not allow that,
// it returns false, and the caller must tell the client to ask again. The budget is needed because a command of
// a few bytes can decide a large branch, and one entry can hold thousands of such commands. The first call in
// an entry always succeeds, so every branch can be decided eventually.
func (bt *branchTable) reserveSteps(steps int) bool {
	if bt.entry.branchSteps > 0 && bt.entry.branchSteps+steps > bt.entry.maxSteps {
		return false
	}
	bt.entry.branchSteps += steps
	return true
}
