// Package snapshot moves checkpoints of the state between nodes. A [Provider] serves the checkpoint that this
// node offers, and a [Fetcher] downloads and verifies that of another node. Package replica decides when either
// is needed.
package snapshot
