// Package distance counts the round trips that each client waits for, to its node and between the nodes. Its tests
// keep the table in docs/reference/costs.md true.
package distance
