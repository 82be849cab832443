package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// branchTable lists prepared transactions and remembers their decisions. transactions prepares and decides them.
type branchTable struct {
	writer  *writer
	entry   *entry
	cluster *clusterState
	totals  *totals
	access  *accessControl

	of       map[string]*ownBranches // by principal
	byTx     map[command.TxID]*branch
	told     timers[*branch]
	reserved reservations

	dirty dirtyBranches
}

// dirtyBranches lists what the current entry has changed in branchTable, for flush to write.
type dirtyBranches struct {
	branches []*branch
}

// Bounds of one principal: transactions that are prepared, or were decided by an operator without the owner's knowing;
// and decided ones, which are remembered so that a second decision gets the first one's answer (C15).
const (
	maxPrepared = 10_000
	maxDecided  = 20_000
)

// branch is a transaction that was prepared: in XA's word, this broker's branch of a global one.
type branch struct {
	object
	id      uint64 // entry index and place of its Prepare
	owner   clientKey
	xid     string
	tx      command.TxID // zero where it has no other name
	outcome command.TxOutcome
	// heuristic: an operator has decided it (C7).
	heuristic         bool
	prepared, decided int64 // civil time
	// retainUntil is when it is forgotten; 0 until its owner has been told of its decision.
	retainUntil int64
	timer       [2]int

	sends   []command.TxSend // by Address and Routing; nil once it is decided, like settles
	settles []keptSettle
}

// keptSettle is what is to become of a delivery that a keeper holds.
type keptSettle struct {
	keeper uint64
	ref    command.DeliveryRef
	command.Disposition
}

// ownBranches are those of one principal.
type ownBranches struct {
	byXID   map[string]*branch
	waiting map[string]*branch // for a decision, or for its owner to hear of it; the others are told
	told    timers[*branch]
}

func (b *branch) moment(int) int64          { return b.retainUntil }
func (b *branch) before(other *branch) bool { return b.id < other.id }
func (b *branch) place(which int) *int      { return &b.timer[which] }

// bytes is what it costs in memory.
func (b *branch) bytes() uint64 {
	n := branchCost + len(b.xid) + len(b.owner.container) + (len(b.sends)+len(b.settles))*operationCost
	for i := range b.sends {
		n += len(b.sends[i].Address) + len(b.sends[i].Message)
	}
	for i := range b.settles {
		n += len(b.settles[i].Reason) + len(b.settles[i].Annotations)
	}
	return uint64(n)
}

// work is about the steps that deciding it takes: one for an operation, and for each KiB.
func (b *branch) work() int { return len(b.sends) + len(b.settles) + int(b.bytes()>>10) }

func (b *branch) reason() string {
	switch {
	case b.heuristic:
		return command.ReasonHeuristic
	case b.outcome == command.TxRolledBack:
		return command.ReasonClient
	}
	return ""
}

// describe says in an effect where it stands.
func (b *branch) describe(e *command.Effect) {
	e.Tx, e.Outcome, e.Reason, e.Civil, e.Detail = b.tx, b.outcome, b.reason(), b.decided, b.xid
}

// list returns the xids of those that are prepared and, if asked, of heuristic outcomes that wait for the owner. They
// are in ascending order.
func (o *ownBranches) list(heuristic bool) (xids []string) {
	for _, xid := range sortedKeys(o.waiting) {
		if heuristic || o.waiting[xid].outcome == command.TxPrepared {
			xids = append(xids, xid)
		}
	}
	return xids
}

// addBranch puts a new or loaded one into the tables.
func (bt *branchTable) addBranch(b *branch) {
	of := bt.of[b.owner.principal]
	if of == nil {
		of = &ownBranches{byXID: make(map[string]*branch), waiting: make(map[string]*branch), told: timers[*branch]{which: 1}}
		bt.of[b.owner.principal] = of
	}
	of.byXID[b.xid] = b
	if !b.tx.IsZero() {
		bt.byTx[b.tx] = b
	}
	bt.totals.kept += b.bytes()
	bt.reserved.add(b.sends)
	bt.access.accounts.of(b.owner.principal).reserve(b.sends)
	bt.orderBranch(b)
}

func (bt *branchTable) orderBranch(b *branch) {
	bt.told.update(b, b.gone)
	of := bt.of[b.owner.principal]
	of.told.update(b, b.gone)
	if b.retainUntil == 0 && !b.gone {
		of.waiting[b.xid] = b
	} else {
		delete(of.waiting, b.xid)
	}
}

// toldOwner begins the retention of a decided one. It doesn't end it: the answer may be lost on its way.
func (bt *branchTable) toldOwner(b *branch) {
	if b.retainUntil != 0 {
		return
	}
	if told := bt.of[b.owner.principal].told.heap; len(told) >= maxDecided {
		bt.forgetBranch(told[0])
	}
	bt.retain(b, retention)
}

// retain keeps a decided one for ms from now.
func (bt *branchTable) retain(b *branch, ms int64) {
	b.retainUntil = bt.cluster.civil.kept() + ms
	bt.orderBranch(b)
	bt.markBranch(b)
}

// confirm ends the longer retention of command.PrepareUnconfirmed.
func (bt *branchTable) confirm(b *branch) {
	if b.retainUntil > bt.cluster.civil.kept()+retention {
		bt.retain(b, retention)
	}
}

// forgetBranch takes a decided one out of the tables.
func (bt *branchTable) forgetBranch(b *branch) {
	b.gone = true
	bt.orderBranch(b)
	of := bt.of[b.owner.principal]
	if delete(of.byXID, b.xid); len(of.byXID) == 0 {
		delete(bt.of, b.owner.principal)
	}
	delete(bt.byTx, b.tx)
	bt.totals.kept -= b.bytes()
	bt.markBranch(b)
	bt.entry.steps++
}

// forgetBranches forgets those whose retention is over, until entry.steps reaches limit.
func (bt *branchTable) forgetBranches(limit int) {
	for bt.told.next() <= bt.cluster.civil.kept() && bt.entry.steps < limit {
		bt.forgetBranch(bt.told.heap[0])
	}
}

func (bt *branchTable) markBranch(b *branch) {
	if !mutant.On(mutant.PreparedNotStored) && b.mark() {
		bt.dirty.branches = append(bt.dirty.branches, b)
	}
}

func (bt *branchTable) flushBranches() {
	for _, b := range bt.dirty.branches {
		bt.writer.write(&b.object, appendIDKey(bt.writer.keyBuf[:0], bt.writer.group, keyBranch, b.id), b.encode)
		if cap(bt.writer.valueBuf) > command.MaxPlain { // it had all messages of a transaction
			bt.writer.valueBuf = nil
		}
	}
	bt.dirty.branches = emptied(bt.dirty.branches)
}

func (b *branch) encode(dst []byte) []byte {
	dst = putString(putString(putString(dst, b.owner.principal), b.owner.container), b.xid)
	dst = putBools(append(append(dst, b.tx[:]...), byte(b.outcome)), b.heuristic)
	dst = putInt(putInt(putInt(dst, b.prepared), b.decided), b.retainUntil)
	dst = putUint(dst, uint64(len(b.settles)))
	for i := range b.settles {
		s := &b.settles[i]
		dst = putUint(putUint(putUint(dst, s.keeper), s.ref.Message), uint64(s.ref.Attempt))
		dst = putBools(append(dst, byte(s.Outcome)), s.Failed, s.UndeliverableHere)
		dst = putString(putString(dst, s.Reason), s.Annotations)
	}
	dst = putUint(dst, uint64(len(b.sends)))
	for i := range b.sends {
		s := &b.sends[i]
		dst = putString(append(putString(dst, s.Address), byte(s.Routing)), s.Message)
	}
	return dst
}

func (m *loader) branch(k, v *fields) {
	b := &branch{object: object{stored: true}, id: k.be64(), owner: clientKey{v.string(), v.string()}, xid: v.string()}
	copy(b.tx[:], v.take(len(b.tx)))
	b.outcome, b.heuristic = command.TxOutcome(v.byte()), v.byte()&1 != 0
	b.prepared, b.decided, b.retainUntil = v.int(), v.int(), v.int()
	for range min(v.uint(), command.MaxTxOperations) {
		s := keptSettle{keeper: v.uint(), ref: command.DeliveryRef{Message: v.uint(), Attempt: uint32(v.uint())}}
		s.Outcome = command.Disposed(v.byte())
		flags := v.byte()
		s.Failed, s.UndeliverableHere, s.Reason, s.Annotations = flags&1 != 0, flags&2 != 0, v.string(), []byte(v.string())
		b.settles = append(b.settles, s)
	}
	for range min(v.uint(), command.MaxTxOperations) {
		b.sends = append(b.sends, command.TxSend{
			Address: v.string(), Routing: command.Routing(v.byte()), Message: []byte(v.string()),
		})
	}
	m.branches.addBranch(b)
}

// BranchInfo is what admin shows of a transaction that was prepared.
type BranchInfo struct {
	Principal, ContainerID, XID string
	// Tx is zero for a transaction of a generic client that wasn't named.
	Tx      command.TxID
	Outcome command.TxOutcome
	// Prepared and Decided are civil time in ms; Decided is 0 while Outcome is TxPrepared.
	Prepared, Decided int64
	// Sends and Holds count by address what it will store, and the deliveries that it has settled; empty once it is
	// decided. They are the caller's.
	Sends, Holds map[string]int
}

// Branches lists, by principal and xid, what waits for somebody: transactions that are prepared, and those of whose
// heuristic outcome the owner wasn't told (C7).
func (m *Machine) Branches() (all []BranchInfo) {
	for _, principal := range sortedKeys(m.branches.of) {
		of := m.branches.of[principal]
		for _, xid := range sortedKeys(of.waiting) {
			all = append(all, m.branchInfo(of.waiting[xid]))
		}
	}
	return all
}

func (m *Machine) branchInfo(b *branch) BranchInfo {
	info := BranchInfo{
		Principal: b.owner.principal, ContainerID: b.owner.container, XID: b.xid, Tx: b.tx, Outcome: b.outcome,
		Prepared: b.prepared, Decided: b.decided, Sends: map[string]int{}, Holds: map[string]int{},
	}
	for i := range b.sends {
		info.Sends[b.sends[i].Address]++
	}
	for i := range b.settles {
		if l := m.links.byID[b.settles[i].keeper]; l != nil {
			info.Holds[l.sub.address.name]++
		}
	}
	return info
}

// reservedAt returns what prepared transactions will send to a. Before level 3 nothing was reserved.
func (bt *branchTable) reservedAt(a *address) reservation {
	if len(bt.reserved) == 0 || !bt.cluster.uniformAdmission() {
		return reservation{}
	}
	return bt.reserved[a.name]
}

// affords says whether this entry can do so many steps more for a command of a few bytes, of which it may have
// thousands [4.2]. The first always can.
func (bt *branchTable) affords(steps int) bool {
	if bt.entry.branchSteps > 0 && bt.entry.branchSteps+steps > bt.entry.maxSteps {
		return false
	}
	bt.entry.branchSteps += steps
	return true
}
