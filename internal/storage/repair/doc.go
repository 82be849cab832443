// Package repair rebuilds a corrupt data directory whose vote and last entries are intact. A [Salvage] finds the
// readable parts of the log, asks for the missing entries, checks the answers, and hands the result to
// [datadir.Dir.Rebuild]. It also serves the readable parts to other nodes.
//
// The package does no network I/O: package replica carries the queries and answers.
package repair
