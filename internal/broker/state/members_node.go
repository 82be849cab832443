package state

import (
	"cmp"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// An epoch is one period in which a node takes part in the cluster. It starts with a NodeUp command, and its ID is
// the index of that log entry. The node's client connections end with it, and its proposals from other epochs are
// ignored. A timeline is the period between two restores or forced recoveries.

// node is the replicated runtime state of a member that has had at least one NodeUp.
type node struct {
	persistence
	id    command.NodeID
	epoch command.Epoch // 0 while the node is down
	last  uint64        // number of the last record of commands that was applied from it in this epoch
	nonce [16]byte      // random value from its last NodeUp, which identifies a repeat of that command
	level uint32        // the highest feature level that its binary knows
	// reports holds the recent hashes of its state that it has reported, oldest first.
	reports []report
	disk    command.Capacity // its last report of free disk space
	tight   bool             // see command.NodeRoom
	memory  uint64           // its memory budget in bytes of state, or 0 if it has not reported one
	// copyLimit is as in command.NodeRoom.
	copyLimit uint64

	parts parts // its incomplete large command
	// executed counts the commands of the record last+1 that ran before the others were postponed.
	executed uint64
}

// room returns the node's last report of its disk space and memory.
func (n *node) room() command.NodeRoom {
	return command.NodeRoom{Node: n.id, Disk: n.disk, Memory: n.memory, Tight: n.tight, CopyLimit: n.copyLimit}
}

// nodeUp starts a new epoch for a node, and ends its previous one. A repeat with the same nonce gets the same
// epoch again.
func (mb *membership) nodeUp(c *command.NodeUp, _ *plan) {
	n := mb.nodes[c.Node]
	if n == nil {
		n = &node{id: c.Node}
		mb.setNode(c.Node, n)
	}
	if n.epoch == 0 || n.nonce != c.Nonce {
		mb.endEpoch(n)
		n.epoch = command.Epoch(mb.entry.index)
		n.last = 0
		n.nonce = c.Nonce
	}
	n.level = c.Level
	mb.markNode(n)
	mb.applyAnnouncement(mb.byID[c.Node], &c.Announcement)
	mb.entry.effects = append(mb.entry.effects, command.Effect{
		Kind: command.EffectNodeUp, Node: n.id, Epoch: n.epoch, Detail: n.nonce,
	})
}

// endEpoch ends a node's epoch and all its connections, and discards its incomplete large command. The node can no
// longer report what it wrote to its clients, so all messages dispatched to them count as possibly delivered (rule
// C8 in internal/rules.md).
func (mb *membership) endEpoch(n *node) {
	if n.epoch == 0 {
		return
	}
	for _, c := range mb.clients.byNode.AppendTo(nil, n.id) {
		mb.sessions.endConn(c, endNodeLost)
	}
	mb.dropParts(n)
	n.epoch, n.last = 0, 0
	n.executed = 0
	mb.markNode(n)
}

// postponeRecord leaves the rest of the current record to a later entry if this one has used its share of memory, and
// reports whether it did. executed counts the record's commands that have run. The record then no longer counts as
// applied, so its node sends it again, and its later records are ignored until then.
func (mb *membership) postponeRecord(executed uint64) bool {
	if mb.entry.memory.copies <= cmp.Or(mb.entry.maxShare, mb.entry.memory.share) {
		return false
	}
	n := mb.nodes[mb.entry.record.Node]
	if n == nil || n.epoch != mb.entry.record.Epoch || !mb.cluster.has(command.EntriesFitMemory) {
		return false
	}
	n.last--
	n.executed = executed
	mb.entry.emitToNode(n, command.EffectApplied, n.last)
	mb.entry.emitToNode(n, command.EffectExpected, n.last+1).Pending = true
	return true
}

// resumeRecord returns how many commands of the current record have run in earlier entries.
func (mb *membership) resumeRecord() (executed uint64) {
	if n := mb.nodes[mb.entry.record.Node]; n != nil {
		executed, n.executed = n.executed, 0
	}
	return executed
}

// setNode adds a node, or removes it if n is nil.
func (mb *membership) setNode(id command.NodeID, n *node) {
	mb.nodes[id] = n
	if n == nil {
		delete(mb.nodes, id)
	}
	mb.nodeIDs = sortedKeys(mb.nodes)
}

func (mb *membership) markNode(n *node) { markDirty(&mb.dirty.nodes, n, &n.persistence) }

func (mb *membership) flushNodes() {
	d := &mb.dirty
	if d.cluster {
		d.cluster = false
		mb.writer.valueBuf = putUint(append(mb.writer.valueBuf[:0], mb.cluster.id[:]...), uint64(mb.cluster.timeline))
		mb.writer.valueBuf = putUint(mb.writer.valueBuf, uint64(mb.lastNode))
		if former := mb.cluster.formerID; former != [16]byte{} || mb.cluster.restored != 0 {
			mb.writer.valueBuf = append(putString(mb.writer.valueBuf, mb.activeSite), former[:]...)
		} else {
			mb.writer.valueBuf = putSite(mb.writer.valueBuf, mb.activeSite)
		}
		if mb.cluster.restored != 0 {
			mb.writer.valueBuf = putInt(mb.writer.valueBuf, mb.cluster.restored)
		}
		mb.writer.put(mb.writer.key(keys.Cluster), mb.writer.valueBuf)
	}
	for _, n := range d.nodes {
		mb.writer.write(&n.persistence, mb.writer.idKey(keys.Node, uint64(n.id)), n.encode)
	}
	for _, n := range d.parts {
		p := &n.parts
		p.dirty = false
		if p.size() > p.flushed {
			p.announce(mb.writer.out)
			mb.writer.keyBuf = keys.AppendPart(mb.writer.keyBuf[:0], mb.writer.group, uint64(n.id), p.command, p.flushed)
			mb.writer.insert(mb.writer.keyBuf, p.data[p.flushed-p.pagedOut:])
			p.stored = append(p.stored, p.flushed)
			p.flushed = p.size()
		}
	}
	d.nodes, d.parts = resetList(d.nodes), resetList(d.parts)
}

func (m *loader) node(k, v *varint.Reader) {
	n := &node{
		persistence: persistence{stored: true}, id: command.NodeID(k.BigEndian64()), epoch: command.Epoch(v.Uint()),
		last:  v.Uint(),
		nonce: readID(v), level: uint32(v.Uint()),
	}
	for range min(v.Uint(), keptReports) {
		n.reports = append(n.reports, report{v.Uint(), v.BigEndian64()})
	}
	n.disk, n.memory = command.Capacity(v.Byte()), v.Uint()
	n.tight = v.Len() > 0 && v.Byte()&1 != 0
	if v.Len() > 0 {
		n.executed = v.Uint()
	}
	if v.Len() > 0 {
		n.copyLimit = v.Uint()
	}
	m.members.setNode(n.id, n)
}

// startTimeline applies ClusterInit, which either gives a new cluster its identity or starts a later timeline.
// In the second case it ends all epochs and retires all sessions.
func (mb *membership) startTimeline(c *command.ClusterInit) {
	if mb.cluster.bootstrapped {
		for _, id := range sortedKeys(mb.nodes) {
			n := mb.nodes[id]
			mb.endEpoch(n)
			mb.setNode(id, nil)
			n.gone = true
			mb.markNode(n)
		}
	}
	keep := mb.activateSite(c)
	mb.cluster.setIdentity(c)
	mb.dirty.cluster = true
	mb.resetMembers(c.Voters, keep)
	mb.sessions.retireSessions()
}

// liveNodes returns the nodes that have an epoch, in ascending order.
func (mb *membership) liveNodes() []command.NodeID {
	return slices.DeleteFunc(slices.Clone(mb.nodeIDs), func(id command.NodeID) bool { return mb.nodes[id].epoch == 0 })
}

// firstTight returns the first node that is up and whose disk is tight or worse, or 0.
func (mb *membership) firstTight() command.NodeID {
	for _, id := range mb.nodeIDs {
		if n := mb.nodes[id]; n.epoch != 0 && (n.tight || n.disk != command.CapacityOK) {
			return id
		}
	}
	return 0
}

// updateCapacity combines the nodes' reports into the cluster's capacity. An entry commits once a majority of
// the voters has stored it, so the disk status is the best one that a majority of live voters has. The memory
// budget is the smallest of all nodes, including those that are down, because they must hold the state when
// they return. Standbys do not count.
func (mb *membership) updateCapacity() {
	r := capacity{tight: mb.firstTight() != 0, copyLimit: mb.copyLimit()}
	worst := command.CapacityOK
	for _, id := range mb.nodeIDs {
		n := mb.nodes[id]
		if n.memory > 0 && (r.budget == 0 || n.memory < r.budget) && !mb.standby(id) {
			r.budget = n.memory
		}
		if role := mb.configuration.Role(id); role == RoleVoter || role == RoleOutgoing {
			worst = max(worst, n.disk)
		}
	}
	// Try the statuses from best to worst. Stop at the worst status that any voter has reported, so that the
	// disks do not count as full merely because too many nodes are down.
	for r.disk < worst && !(mb.majorityHas(r.disk, mb.configuration.Voters) &&
		mb.majorityHas(r.disk, mb.configuration.Outgoing)) {
		r.disk++
	}
	mb.totals.capacity = r
}

// copyLimit returns the highest limit of copies that a majority of the voters has, counting only those that are up. If
// too few are up, it returns the lowest of theirs. 0 means no limit.
func (mb *membership) copyLimit() uint64 {
	limits := make([]uint64, 0, 8) // stays on the stack
	for _, id := range mb.configuration.Voters {
		if n := mb.nodes[id]; n != nil && n.epoch != 0 {
			limits = append(limits, cmp.Or(n.copyLimit, math.MaxUint64))
		}
	}
	if len(limits) == 0 {
		return 0
	}
	slices.Sort(limits)
	majority := len(mb.configuration.Voters)/2 + 1
	return limits[max(0, len(limits)-majority)]
}

// majorityHas reports whether a majority of voters are up and have that disk status or a better one. It is true
// for an empty list.
func (mb *membership) majorityHas(status command.Capacity, voters []command.NodeID) bool {
	fit := 0
	for _, id := range voters {
		if n := mb.nodes[id]; n != nil && n.epoch != 0 && n.disk <= status {
			fit++
		}
	}
	return len(voters) == 0 || fit > len(voters)/2
}
