package command

import "strconv"

// Capacity rates the free space of a node's disk, or of the cluster as a whole [8.5]. Higher values are worse.
// They are stored and replicated.
type Capacity uint8

// The levels of Capacity.
const (
	// CapacityOK means that there is enough space.
	CapacityOK Capacity = iota
	// CapacityLow means that the senders of the addresses that use the space get no credit.
	CapacityLow
	// CapacityFull means that sends are refused, unless they help to work a backlog off. Settlements, purges and
	// deletions still work, because they free space.
	CapacityFull
)

// String returns "ok", "low" or "full".
func (r Capacity) String() string {
	switch r {
	case CapacityOK:
		return "ok"
	case CapacityLow:
		return "low"
	case CapacityFull:
		return "full"
	}
	return "room " + strconv.Itoa(int(r))
}

// Volume is an amount of messages.
type Volume struct{ Messages, Bytes uint64 }

// Add counts one message of size bytes.
func (v *Volume) Add(size int) {
	v.Messages++
	v.Bytes += uint64(size)
}

// headerGrowth is how many bytes a worker may add to a message that it passes on, as for a trace ID or a retry count.
const headerGrowth = 256

// Replaces reports whether sending v and consuming other leaves the backlog no larger. The result decides which
// commits a full cluster accepts, so changing it needs a new feature level.
func (v Volume) Replaces(other Volume) bool {
	return v.Messages <= other.Messages && v.Bytes <= other.Bytes+headerGrowth*v.Messages
}

// NodeRoom reports a node's free disk space and memory budget. The leader proposes it when they have changed.
// It appears only in system records, is ignored for an unknown node, and has no answer.
type NodeRoom struct {
	Node NodeID
	// Disk rates the free space on the disk of the node's data directory.
	Disk Capacity
	// Memory is the node's memory budget for the state in bytes, or 0 if it reports none.
	Memory uint64
	// Tight means that the disk will soon be low, so that history must make room. It needs feature level 6.
	Tight bool
	// CopyLimit is how far the cluster's total of bytes written for copies may rise before this disk is at risk, or 0
	// for no limit. Unlike an amount of free space, it stays right however late it arrives. It needs feature level 7.
	CopyLimit uint64
}

// KindNodeRoom is the kind of NodeRoom.
const KindNodeRoom Kind = 30

func init() { register[NodeRoom]() }

// Header implements Command.
func (c *NodeRoom) Header() Header {
	return Header{Kind: KindNodeRoom, Level: Level1, From: FromLeader}
}

func (c *NodeRoom) level() uint32 {
	switch {
	case c.CopyLimit > 0:
		return Level7
	case c.Tight:
		return Level6
	}
	return Level1
}

func (c *NodeRoom) append(dst []byte) []byte {
	dst = append(appendUint(dst, uint64(c.Node)), byte(c.Disk))
	dst = appendUint(dst, c.Memory)
	if c.Tight || c.CopyLimit > 0 {
		dst = appendBool(dst, c.Tight)
	}
	if c.CopyLimit > 0 {
		dst = appendUint(dst, c.CopyLimit)
	}
	return dst
}

func (c *NodeRoom) decode(r *reader) {
	c.Node = NodeID(r.Uint())
	if c.Disk = Capacity(r.Byte()); c.Disk > CapacityFull {
		r.Failf("unknown disk space level")
	}
	c.Memory = r.Uint()
	c.Tight, c.CopyLimit = false, 0
	if !r.more() {
		return
	}
	c.Tight = r.bool()
	if !r.more() {
		r.needed(c.Tight)
		return
	}
	c.CopyLimit = r.Uint()
	r.needed(c.CopyLimit > 0)
}
