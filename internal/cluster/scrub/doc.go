// Package scrub reads a node's whole log and state in the background, slowly, and verifies every checksum. Without it,
// data that nobody reads could stay corrupt until the other nodes have lost their copies too.
package scrub
