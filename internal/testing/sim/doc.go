// Package sim is a deterministic simulator of a whole cluster. It runs the real state machine, replica (with
// raft), gateway, protocol adapters and Go client in one goroutine, on simulated disks, networks and clocks.
// Nothing blocks: every message, write, timer and fault is an event in one queue, and the same seed gives the
// same events, byte for byte.
//
// [Run] runs one simulation. Clients work while faults are injected. Then the faults end, the queues are
// drained, and the checkers compare what the clients were told with what happened. internal/rules.md
// lists the checkers as K1 to K18. The histories of administered queues and of transaction outcomes must be
// linearizable (K7). They are passed to [Config].Judge, because that check needs a module that only tests may
// import.
//
// A simulated node is a replica.Stepper and a gateway.Node, driven in the same order as package server drives
// them. A crash discards everything except the disk. A Go client is the real state machine of package client.
// Other AMQP clients are built on engine.Conn: one behaves like Qpid JMS, some poll or hold messages, one
// numbers its own sends, and one corrupts its bytes. Others speak the protocols of other brokers.
//
// A simulation has five parts (parts.go): the kernel with the clock and the event queue, the checker, the
// cluster, the workload of clients, and the fault injector.
//
// In some runs an operator adds, removes and replaces nodes ([cluster.startOperator]), under the same faults
// and checkers. Then no node ID may be used twice, only a removed node may exit as removed (K8), and the
// membership must end up as requested (K10).
//
// Every proposal and read barrier has a deadline while its node is in a healthy majority (deadline.go). A run with a
// [Stress] also has steady traffic, so that idleness cures no hang.
//
// The scripted scenarios replay specific interleavings, numbered like [1.1], without randomness. testdata holds
// their transcripts, and testdata/README.md lists them.
//
// A second, smaller simulation (forming_test.go) runs package forming with a model of Raft.
//
// To replay a failure, run `make sim SEEDS=1 SEED=n`, which prints the transcript.
package sim
