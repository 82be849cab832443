// Package frontend is the AMQP 1.0 adapter of package gateway. It translates the events of an engine.Conn into calls on
// a gateway.Conn, and the gateway's answers into operations on the engine. Before that, its SASL layer logs the client
// in through a protocol.Login.
//
// It decides what AMQP's frames, capabilities and annotations mean, including OncemQ's extensions
// (amqp-extensions.md) and the quirks of known clients. The rules that keep the guarantees are the gateway's.
//
// The package does no I/O, reads no clock and starts no goroutine.
package frontend
