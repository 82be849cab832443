// Package budget limits the memory that a node's clients can make it use (C19). It only counts: it allocates no
// buffers, reads no clock and starts no goroutine.
//
// A [Budget] has a share for each [Use], so that senders never take the memory that consumers need. Each client has a
// [Hold] on a share, and asks before it grows. Clients that must wait are served in order.
//
// The size of a message or transaction is often known only at its end, so the share can fill up with halves that all
// need more. One holder at a time may therefore overdraw it, until it has finished its work. The share and one client's
// largest work together bound the memory. The caller must end the work of an overdrawn holder that stalls.
package budget

// Use is what memory is used for.
type Use uint8

const (
	// Input is messages that are arriving, in open transactions, or on their way through the log.
	Input Use = iota
	// Output is messages on their way to a client.
	Output
	// Buffers is empty buffers that connections keep for reuse.
	Buffers
	// Queued is requests that wait for credit, in protocols whose clients send without it.
	Queued
	// Bridges is messages that this node's bridges have taken from their sources.
	Bridges

	uses
)

// String returns the name of the use in metrics.
func (u Use) String() string {
	return [uses]string{"input", "output", "buffers", "queued", "bridges"}[u]
}

// Limits are the sizes of a Budget.
type Limits struct {
	// These are the shares in bytes. Input also limits the transactions of one connection.
	Input, Output, Buffers, Queued, Bridges int64
	// Message is the size in bytes of the largest message that the node has memory for.
	Message int64
	// Connections is how many clients it has memory for.
	Connections int
}

// connectionBytes covers a connection's goroutines and read buffer, and the amounts below Grain.
const connectionBytes = 100 << 10

// Plan returns the limits for a node with a memory limit in bytes.
func Plan(memory int64) Limits {
	return Limits{
		Input: memory / 8, Output: memory / 16, Buffers: memory / 32, Queued: memory / 16, Bridges: memory / 16,
		Message: memory / 8, Connections: int(memory / connectionBytes),
	}
}

// Budget is the memory of one node's clients. It is safe for concurrent use.
type Budget struct {
	limits Limits
	shares [uses]share
}

// New returns a budget of which nothing is used.
func New(limits Limits) *Budget {
	b := &Budget{limits: limits}
	b.shares[Input].limit = limits.Input
	b.shares[Output].limit = limits.Output
	b.shares[Buffers].limit = limits.Buffers
	b.shares[Queued].limit = limits.Queued
	b.shares[Bridges].limit = limits.Bridges
	return b
}

// Default returns a new budget for a node with 2 GiB.
func Default() *Budget { return New(Plan(2 << 30)) }

// Limits returns the budget's sizes.
func (b *Budget) Limits() Limits { return b.limits }

// Usage describes one share at one moment.
type Usage struct {
	Use Use
	// Bytes is what clients hold, which can be more than Limit.
	Bytes, Limit int64
	// Waiting counts the clients that wait for it.
	Waiting int
}

// Usage describes all shares, indexed by Use.
func (b *Budget) Usage() []Usage {
	all := make([]Usage, uses)
	for use := range uses {
		s := &b.shares[use]
		s.mu.Lock()
		all[use] = Usage{Use: use, Bytes: s.used, Limit: s.limit, Waiting: s.queue.Len()}
		s.mu.Unlock()
	}
	return all
}
