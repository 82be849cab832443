// Package gatewaytest is the conformance suite that every protocol adapter must pass.
//
// A protocol supplies a [Driver]: its adapter, and a small client that speaks its bytes. [Run] connects the two through
// the real gateway and the real state machine, on one goroutine and with a stepped clock. The cases check transactions,
// outcomes, redelivery, fencing, permissions and limits, while the log stalls, the lease lapses or bytes get lost.
package gatewaytest
