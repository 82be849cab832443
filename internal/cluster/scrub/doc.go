// Package scrub slowly reads a node's whole log and state in the background, and verifies every checksum.
// Without it, data that is never read could stay corrupt until the other nodes have lost their copies too.
package scrub
