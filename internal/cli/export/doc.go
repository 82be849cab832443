// Package export converts messages to and from JSON lines. An export reads a queue through the admin API
// without changing it. An import sends the messages over AMQP, in transactions.
//
// A line preserves the whole message, whatever AMQP types it contains. If the JSON sections cannot represent a
// message exactly, the line also carries its encoded form. Messages are exported in queue order, and each
// message that stays in the queue during the export appears exactly once. Whatever an import reports as
// imported is committed.
//
// Package cli is the caller. This package must not depend on storage, raft or the broker state.
package export
