// Package gateway turns what a client asks for into commands for the replicated log, and the effects of applied entries
// into answers. It knows no wire protocol, and it owns every rule that keeps a delivery guarantee.
//
// A connection has two sides:
//
//   - The host, which is package server or the simulator, holds the [Endpoint]. It passes in bytes, effects and the
//     time, and takes bytes out.
//   - A protocol adapter holds the [Conn]. It decodes requests and calls the methods of Conn, [Session], [Producer],
//     [Consumer] and [Tx]. The gateway answers through interfaces that the adapter implements: [Codec], [SessionPort],
//     [ProducerPort], [ConsumerPort] and [TxPort].
//
// An adapter never sees the [Log], an effect or the socket.
//
// # Rules
//
//   - Nothing is answered before this node's replica has applied the entry that decides it (C14).
//   - The commands of one socket read form one record. They gather until [Endpoint.Flush].
//   - A delivery waits here until the socket can take it, so the gateway knows which ones the client cannot have seen
//     (C8). It goes to the adapter only under the node's lease [3.8].
//   - Every action is checked against the user's permissions. After a denial, no output leaves until a read barrier has
//     confirmed it (C16).
//   - The state dispatches against replicated credit, never against the client's own [3.4]. Drains stay here [4.6].
//   - A transaction is collected here, within limits of size and time, and is proposed as one command [2.1].
//   - Input and deliveries wait until the node's budget has memory for them (C19).
//   - A transaction that fails counts at most one failure for a message, even if its client goes on working in it.
//
// # Concurrency
//
// The package does no I/O, reads no clock and starts no goroutine. One goroutine owns an Endpoint and everything that
// belongs to it. Ports are called synchronously on that goroutine, sometimes before the request returns, and may call
// back into the gateway. [Node] is safe for concurrent use.
package gateway
