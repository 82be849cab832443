// Package amqp tests what an AMQP client sees on the wire. All tests share one node of the real binary, and
// use a peer that sends exactly the frames they choose. The rows in their comments are those of
// test/clients/conformance/conformance.md.
package amqp
