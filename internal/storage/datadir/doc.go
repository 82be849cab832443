// Package datadir is a node's data directory ([Dir]). It owns the lock, the identity file and the other small files,
// and decides which generation of log and state is current. It also creates, fetches, installs and restores
// checkpoints.
//
// Invariants:
//
//   - Log and state are replaced together, by one atomic write of the identity file ([Dir.Install], [Dir.Rebuild],
//     [Dir.Renew]). A start finds one complete generation, and term and vote never go back.
//   - Only such a switch clears the mark of a corrupt directory: to a checkpoint that a leader has confirmed
//     ([Confirmed]), or to a generation that package repair has put together.
//
// [Inspect] changes nothing, and reports what is left of a directory. docs/format/log.md describes the bytes.
package datadir
