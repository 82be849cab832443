// Package frontend adapts the protocol of Open Message Queue's JMS client to package gateway.
//
// The broker always presents itself as highly available. The client then reconnects by itself, commits in three steps
// (END, PREPARE, COMMIT), and asks with VERIFY for the outcome of a commit that lost its answer. END and PREPARE of a
// local transaction are answered from memory, so a commit is one log entry. VERIFY is answered from the outcome record.
//
// Requests can wait out a reconnect inside the client, and then arrive with the IDs of the old connection. Every ID
// therefore contains the number of its connection, and is never taken for one of the present connection.
//
// The package does no I/O, reads no clock and starts no goroutine.
package frontend
