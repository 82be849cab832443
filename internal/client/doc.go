// Package client holds the protocol logic of the Go client: connecting, failing over, resending messages,
// replaying transactions and resolving their outcomes. It is a deterministic state machine that does no I/O,
// reads no clock and starts no goroutine. It is not safe for concurrent use.
//
// A driver connects it to the world. The root package drives it with sockets and goroutines, and the simulator
// drives it from a single goroutine:
//
//	serial, addr := c.Socket()             // dial this socket, and close any other
//	c.Dialed(serial, err, now)             // report the result of the dial
//	n, ok := c.Input(serial, b, now)       // pass in received bytes, and keep b[n:]
//	out := c.TakeOutput(serial, buf, now)  // take the bytes to write
//	c.Lost(serial, err, now)               // report a broken socket
//	c.Tick(now)                            // call this at c.Deadline()
//	ev, ok := c.Next()                     // collect the events after every call
//
// No call blocks. An operation that takes time has an [Op], whose end is reported as an [Event].
//
// # Structure
//
// A [Client] has sessions. A [Session] has senders, receivers and transactions. All of them outlive the
// connection: each wraps an object of package engine, which implements AMQP for one connection and is replaced
// after a failover.
//
//   - client.go, reconnect.go, open.go and input.go manage the connection.
//   - session.go and session_close.go open, resume and close sessions.
//   - sender.go and send.go send messages; receiver.go and settle.go receive and settle them.
//   - tx.go, commit.go, rollback.go, coordinator.go and resolve.go implement transactions.
//   - query.go asks the broker for outcomes; outcome_acks.go tells it which ones it may forget.
//
// # Terms
//
//   - A plain send is a send outside any transaction.
//   - A transfer is written once TakeOutput has returned its first frame. From then on the client must
//     assume that the broker may have received it.
//   - To pump is to pass to the engine whatever can be sent now. Calls and replies only change state and then
//     pump, so the first attempt and a replay take the same path.
//   - A session expires when the broker no longer knows its ID. The client then reopens it with a new ID.
//   - An outcome is reported once a caller has received it.
//
// # Why a commit is never left in doubt
//
// The client assigns a transaction's ID before it sends anything. It then sends a declare, the operations, and
// a discharge (AMQP's commit or rollback) that states the number of operations. The broker records the outcome
// under the ID, in the log entry that applies the operations. If the connection is lost, there are three cases:
//
//   - The commit was not written. It cannot have been applied, so the client may replay the transaction on the
//     next node or report a rollback.
//   - The commit was written. The client connects to another node, which fences the old connection, and
//     declares the same ID again. The broker answers with the recorded outcome if there is one. If there is
//     none, the old commit can no longer apply, and the client proceeds as in the first case.
//   - The commit was written, and the session cannot be resumed. The client queries the outcome by ID. The
//     broker first rolls the transaction back if it is undecided.
//
// # Invariants
//
//   - TxCommitted comes only from the broker. TxRolledBack comes from the broker, or from the certainty that no
//     commit can apply. Anything else is TxUnknown (rules C4, C10 in internal/rules.md).
//   - A send gets its number when it is first passed to the engine. The number is reused only to resend the
//     same message, which lets the broker recognise the repeat (C9).
//   - The client never lets the broker forget an outcome that has not been reported (C2).
//   - Unfinished work survives the loss of a connection, unless its session expires or has RollbackOnFailover.
package client
