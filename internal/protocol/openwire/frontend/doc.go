// Package frontend adapts OpenWire, the protocol of ActiveMQ Classic's clients, to package gateway.
//
// Three habits of those clients shape it. internal/protocol/openwire/README.md explains each.
//
//   - After a failover, a client reports every unanswered commit as rolled back. So the answers are repeated before the
//     greeting, for a token that the client has got as part of the nodes' addresses (token.go, failover.go).
//   - It then replays its open transactions without their acknowledgements, and repeats its sends (replay.go,
//     sender.go).
//   - After a rollback, it delivers the messages again from its own memory, so they stay with the consumer (held.go).
//
// The package does no I/O, reads no clock and starts no goroutine.
package frontend
