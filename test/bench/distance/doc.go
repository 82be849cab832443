// Package distance counts the round trips that each client waits for, to its node and between the nodes, and the log
// entries that it causes. Its tests keep the counts in docs/reference/costs.md true.
package distance
