// Package node assembles one node from a validated configuration. It starts and stops the replica, the client
// listeners and the admin listener in the right order. It also sets up data directories: see Init, Join and
// Force.
//
// Clients are accepted only once the replica has an epoch. A shutdown first answers the commits and rollbacks
// in flight, then redirects the clients, then transfers leadership, and finally flushes to disk. When Run
// returns, every goroutine that it started has ended.
//
// Package cli uses this package, as do tests that need a whole node in their process. It makes no decisions
// about messages: it imports the protocol and storage packages only to connect them.
package node
