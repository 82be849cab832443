// Package frontend serves the core protocol of HornetQ and ActiveMQ Artemis. It translates the packets of package core
// into calls on package gateway, and the gateway's answers into packets.
//
// A client has one socket with numbered channels. Channels 0 and 1 belong to the connection: see control. Each further
// channel is a session, whose packets take effect in order. While one of them waits for the log or for credit, the
// session's later packets wait in its backlog, and other sessions go on.
//
// After a failover the client creates its sessions and consumers again by itself. A ticket connects them with the
// earlier ones: see ticket.go.
//
// The package does no I/O, reads no clock and starts no goroutine.
package frontend
