package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// node is a member that has spoken at least once.
type node struct {
	object
	id    command.NodeID
	epoch command.Epoch // 0: none now
	last  uint64        // number of its last record applied, in this epoch
	nonce [16]byte      // of its last NodeUp
	level uint32        // the highest that its binary knows [7.1]
	// reports are its last digests, in the order in which they came.
	reports []report
	disk    command.Room // as it said last
	memory  uint64       // bytes of state that it has memory for, 0: it didn't say

	parts parts
}

// nodeUp begins a node's epoch [1.2]. A repeated nonce gets the same one.
func (mb *membership) nodeUp(c *command.NodeUp) {
	n := mb.nodes[c.Node]
	if n == nil {
		n = &node{id: c.Node}
		mb.setNode(c.Node, n)
	}
	if n.epoch == 0 || n.nonce != c.Nonce {
		mb.endEpoch(n)
		n.epoch, n.last, n.nonce = command.Epoch(mb.entry.index), 0, c.Nonce
	}
	n.level = c.Level
	mb.markNode(n)
	mb.announced(mb.byID[c.Node], &c.Announcement)
	mb.entry.effects = append(mb.entry.effects, command.Effect{
		Kind: command.EffectNodeUp, Node: n.id, Epoch: n.epoch, Number: uint64(n.epoch), Detail: n.nonce,
	})
}

// endEpoch ends a node's epoch with all its connections: nobody reports what they had
// written (C8). Parts end with it [5.2].
func (mb *membership) endEpoch(n *node) {
	if n.epoch == 0 {
		return
	}
	for _, id := range sortedKeys(mb.clients.conns) {
		if c := mb.clients.conns[id]; c.node == n.id && !mutant.On(mutant.ConnOutlivesEpoch) {
			mb.sessions.endConn(c, endHomeLost)
		}
	}
	mb.dropParts(n)
	n.epoch, n.last = 0, 0
	mb.markNode(n)
}

// setNode adds a node, or with nil removes one.
func (mb *membership) setNode(id command.NodeID, n *node) {
	if mb.nodes[id] = n; n == nil {
		delete(mb.nodes, id)
	}
	mb.nodeIDs = sortedKeys(mb.nodes)
}

func (mb *membership) markNode(n *node) {
	if n.mark() {
		mb.dirty.nodes = append(mb.dirty.nodes, n)
	}
}

func (mb *membership) flushNodes() {
	d := &mb.dirty
	if d.cluster {
		d.cluster = false
		mb.writer.valueBuf = putUint(append(mb.writer.valueBuf[:0], mb.cluster.id[:]...), uint64(mb.cluster.history))
		mb.writer.valueBuf = putUint(mb.writer.valueBuf, uint64(mb.lastNode))
		mb.writer.keyBuf = appendKey(mb.writer.keyBuf[:0], mb.writer.group, keyCluster)
		mb.writer.put(mb.writer.keyBuf, mb.writer.valueBuf)
	}
	for _, n := range d.nodes {
		mb.writer.write(&n.object, appendIDKey(mb.writer.keyBuf[:0], mb.writer.group, keyNode, uint64(n.id)), n.encode)
	}
	for _, n := range d.parts {
		p := &n.parts
		p.dirty = false
		if uint64(len(p.data)) > p.flushed {
			p.announce(mb.writer.out)
			mb.writer.keyBuf = appendPartKey(mb.writer.keyBuf[:0], mb.writer.group, n.id, p.command, p.flushed)
			mb.writer.insert(mb.writer.keyBuf, p.data[p.flushed:])
			p.stored = append(p.stored, p.flushed)
			p.flushed = uint64(len(p.data))
		}
	}
	d.nodes, d.parts = emptied(d.nodes), emptied(d.parts)
}

// begin gives the cluster its identity, or another one with a higher history.
func (mb *membership) begin(c *command.ClusterInit) {
	if mb.cluster.founded {
		for _, id := range sortedKeys(mb.nodes) {
			n := mb.nodes[id]
			mb.endEpoch(n)
			mb.setNode(id, nil)
			n.gone = true
			mb.markNode(n)
		}
	}
	mb.cluster.setIdentity(c)
	mb.dirty.cluster = true
	mb.foundMembers(c.Voters)
	mb.sessions.retireSessions()
}

// liveNodes lists the nodes that have an epoch, ascending.
func (mb *membership) liveNodes() []command.NodeID {
	return slices.DeleteFunc(slices.Clone(mb.nodeIDs), func(id command.NodeID) bool { return mb.nodes[id].epoch == 0 })
}

// reckonRoom puts together what the nodes have said. The disks of a majority of the voters take every entry: one that
// is down counts among those that can't, since the entry needs the others then. The budget is the smallest one, of a
// node that is down as well: it has to hold the state when it comes back.
func (mb *membership) reckonRoom() {
	r := room{}
	worst := command.RoomOK
	for _, id := range mb.nodeIDs {
		n := mb.nodes[id]
		if n.memory > 0 && (r.budget == 0 || n.memory < r.budget) {
			r.budget = n.memory
		}
		if role := mb.configuration.Role(id); role == RoleVoter || role == RoleOutgoing {
			worst = max(worst, n.disk)
		}
	}
	// The best level that a majority has; without any trouble said nothing is wrong.
	for r.disk < worst && !(mb.majorityHas(r.disk, mb.configuration.Voters) &&
		mb.majorityHas(r.disk, mb.configuration.Outgoing)) {
		r.disk++
	}
	mb.totals.room = r
}

// majorityHas says that most of some voters live and have that room or better; of none it is true.
func (mb *membership) majorityHas(level command.Room, voters []command.NodeID) bool {
	fit := 0
	for _, id := range voters {
		if n := mb.nodes[id]; n != nil && n.epoch != 0 && n.disk <= level {
			fit++
		}
	}
	return len(voters) == 0 || fit > len(voters)/2
}
