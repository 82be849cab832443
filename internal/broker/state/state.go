package state

import (
	"errors"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
)

// This file has the types through which other packages see the machine. Uptime is the cluster's second clock, which
// pauses while the cluster is down. An incarnation is the ID of an address from its creation to its deletion.

// ErrState is wrapped by errors about stored records or log entries that the machine cannot process, because
// they are corrupt or come from a newer version. The node must stop.
var ErrState = errors.New("oncemq: the replicated state can't go on")

// Changes receives the changes that an entry makes on disk. Keys and values are valid only during the call.
// Every key starts with the group's ID, as two big-endian bytes.
type Changes interface {
	Put(key, value []byte)
	Insert(key, value []byte) // like Put, for a key that does not exist yet
	Delete(key []byte)
	DeleteRange(from, to []byte) // from <= key < to
}

// Never is a time that is never reached.
const Never = timers.Never

// Due specifies when the machine needs a log entry even if no command arrives, because it acts only while it
// applies one. The leader then proposes a command.Tick.
type Due struct {
	// Uptime and Wall are the next deadlines on each clock in ms, or Never.
	Uptime, Wall int64
	// Job is true while unfinished work waits for the next entry, so that a tick is due at once.
	Job bool
}

// Now reports whether a tick is due at that wall-clock time and uptime.
func (d Due) Now(wall, uptime int64) bool {
	return d.Job || d.Uptime <= uptime || d.Wall <= wall
}

// QueueInfo describes a queue or topic for the admin API.
type QueueInfo struct {
	Name        string
	Incarnation command.Incarnation
	// Depth counts all messages in the queue, and InFlight those that a link holds.
	Depth, InFlight uint64
	// Delayed counts the messages that are not due yet, and OnHold those of them that wait for an operator.
	Delayed, OnHold uint64
	// Bytes is the size of all messages in the queue, as stored.
	Bytes uint64
	// Links counts the consumers that are attached.
	Links int
	// Topic is true for a topic, and Subscriptions is then its number of subscriptions. A topic's InFlight
	// counts a message once for each subscription that has delivered it.
	Topic         bool
	Subscriptions int
}

// ConnInfo describes a connection for the admin API.
type ConnInfo struct {
	Conn                   command.ConnID
	Node                   command.NodeID
	Local                  uint64 // that node's own number for the connection
	Principal, ContainerID string
	Links                  int
	Protocol               command.Protocol
	Name                   string // the start of what the client calls itself, or ""
}

// Counters are totals since the cluster was created. They are equal on all nodes.
type Counters struct {
	// LostPresettled counts messages on pre-settled (at-most-once) links whose client's node was lost. They may or
	// may not have reached the client, and are not sent again (rule C13 in internal/rules.md).
	LostPresettled uint64
	// DeadLettered counts messages moved to a dead-letter queue.
	DeadLettered uint64
	// Committed and RolledBack count decided transactions, including those without an ID.
	Committed, RolledBack uint64
	// Expired counts the sessions and transaction tokens that were forgotten at the end of their retention
	// period, or earlier without their client's consent.
	Expired uint64
	// Resent counts messages that a client sent again after reconnecting, and that were recognised by their
	// message-id and accepted without being stored again (C9).
	Resent uint64
	// Duplicates counts messages that were not stored because their address remembered their duplicate ID.
	// Depending on the policy, they were accepted or refused (C9).
	Duplicates uint64
	// ForgottenIDs counts duplicate IDs that were forgotten early, because all addresses together had too many.
	// It leaves out those beyond the newest 20,000 of an address without an explicit limit.
	ForgottenIDs uint64
	// ExpiredMessages counts messages that expired before they were consumed. A topic's message counts once for
	// each subscription.
	ExpiredMessages uint64
	// Displaced counts messages that were dropped in favour of newer ones: evicted from a full ring queue, or
	// replaced in a last-value queue. From feature level 4 it also counts late replies that were dropped
	// because their temporary address was gone.
	Displaced uint64
}
