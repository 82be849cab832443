package gateway

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// MaxBacklog is the size in bytes of this node's unapplied commands above which no producer gets credit [8.6].
const MaxBacklog = 8 << 20

// Log is the replicated log as a connection uses it. Package replica implements it. All methods are safe for concurrent
// use and never block.
type Log interface {
	// Propose queues the encoded commands of one record, and owns body afterwards. A connection's records are
	// applied in the order proposed. It returns false if the node has no epoch.
	// A body above command.MaxPartBytes travels in parts.
	Propose(body []byte) bool
	// Backlog is the number of bytes that were proposed here and are not applied yet.
	Backlog() int
	// LargeBacklog is the part of Backlog that small commands overtake, because it belongs to large ones.
	LargeBacklog() int
	// Barrier calls done once, on another stack: with true when this replica has applied everything that was committed
	// before the call, or with false if there was no quorum within 5 s.
	Barrier(done func(ok bool))
	// Owes reports whether a later entry may still dispatch stored messages against existing replicated credit. Only a
	// Barrier's done may call it.
	Owes() bool
	// Browse reads a slice of a queue from this replica [4.7]. done is called like Barrier's, or never if a later query
	// of the same browser or the end of the epoch comes first. An error means that the filter cannot be read.
	Browse(q command.Browse, done func(*command.BrowseSlice)) error
	// LeaseUntil is the monotonic time until which deliveries may be written [3.8]. The zero time means no lease.
	LeaseUntil() time.Time
	// Lag is how far, in log time, this replica trails the entries that its leader reports as committed [3.5].
	Lag() time.Duration
	// Room is the cluster's free capacity, as this replica has applied it [8.5].
	Room() command.Capacity
	// RoomAt is the same for one address, or for a sender that has named none yet if the name is empty. With CapacityLow
	// its senders wait, and with CapacityFull their sends would be refused. It matters only if Room is not CapacityOK.
	RoomAt(address string) command.Capacity
	// HoldsTooMuch reports whether a consumer must settle some messages first, because held ones have filled the memory.
	HoldsTooMuch(conn command.ConnID, link uint32) bool
	// Writable reports whether this node's disk can take bytes more, and still has the space that freeing space needs.
	Writable(bytes int) bool
	// Holds reports whether an address is full and its policy withholds credit. With 0, it asks about any address.
	Holds(inc command.Incarnation) bool
	// HoldsAt is like Holds, for the name of an address.
	HoldsAt(address string) bool
	// Level is the feature level that this replica has applied. Nothing may be proposed that needs a higher one.
	Level() uint32
	// Message appends a stored message to dst. It returns command.ErrNoMessage if the message is gone.
	Message(dst []byte, inc command.Incarnation, message uint64) ([]byte, error)
}
