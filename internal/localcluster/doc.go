// Package localcluster runs nodes as child processes on free loopback ports, and starts, kills, pauses and
// queries them. The demo, the benchmarks and the tests use it. It depends only on the command line of "oncemq
// serve" and the admin API.
//
// On Linux a node dies with its parent, even if that gets SIGKILL. Close leaves no process running. The ports
// lie below the kernel's ephemeral range, so that no outgoing connection takes the port of a node that is down.
package localcluster
