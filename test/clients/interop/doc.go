// Package interop runs third-party clients against the real binary: Qpid JMS, python-proton, rhea, go-amqp, and Open
// MQ's client and resource adapter.
package interop
