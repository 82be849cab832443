// Package fsck checks the data directory of a stopped node. It reports what is corrupt, what data that has
// cost, and what the operator can safely do. It changes nothing.
//
// [datadir.Inspect] determines which parts of the files are readable. On top of that, this package loads the
// state as a starting node would, decodes every log entry, and compares the log, the state and the identity
// file. Package rescue then applies the log to a copy.
//
// The advice follows what a node does with a corrupt directory: it recovers from its peers before it
// votes or serves (C14).
package fsck
