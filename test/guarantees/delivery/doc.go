// Package delivery tests the delivery guarantees end to end: commit outcomes, prepared transactions, order and
// duplicates, through the Go client and the JMS layer, while nodes are killed and connections are cut.
package delivery
