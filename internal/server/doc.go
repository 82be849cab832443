// Package server owns the clients' sockets: listeners, TLS, admission, logins, deadlines, and the three goroutines of a
// connection (read, write and loop). It knows no wire protocol: Config.Protocols supplies them.
//
// # Invariants
//
//   - One goroutine at a time touches a connection's gateway.Driver; turn.go says which. The writer only moves bytes.
//   - Deliver, EpochBegun and EpochEnded are called by the replica's apply goroutine and never block: an effect's place
//     is reserved by the command or the replicated credit that caused it [4.8].
//   - A panic on a connection closes that connection and is counted; the node lives on.
//   - Run starts every goroutine, and returns when all of them are gone.
//
// It must not know the meaning of commands, Raft or storage.
package server
