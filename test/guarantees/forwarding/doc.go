// Package forwarding tests the forwarding table as a property: a random message from any client, after a random chain
// of steps, reaches any client as the table predicts. All chains share two clusters of the real binary.
//
// To add a protocol, add a row to protocols in protocols_test.go.
package forwarding
