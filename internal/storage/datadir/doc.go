// Package datadir manages a node's data directory ([Dir]): its lock, its identity file (STAMP), the other small
// files, the Raft log, and the state, which is the broker's data after applying that log.
//
// A log and the state that belongs to it form a generation, and the identity file names the current one. To
// replace them, the node writes a complete new generation beside the old one, and then switches to it with one
// atomic write of the identity file. A checkpoint is a frozen copy of a state, which another node can fetch and
// turn into a generation.
//
// The identity file also holds the timeline, which counts the cluster's restores and forced recoveries, and the
// loss flags, which record what corruption has destroyed ([storage.Loss]).
//
// Invariants:
//
//   - Log and state are only replaced together ([Dir.Install], [Dir.Rebuild], [Dir.ForceNewCluster]). After a
//     crash the node finds one complete generation, and its term and vote never go back.
//   - Only such a switch clears the loss flags. The new generation then comes from a checkpoint that a leader
//     has confirmed ([Confirmation]), from package repair, or from a forced recovery.
//
// A node starts by calling [Open], [Dir.Install], [Dir.OpenLog], [Dir.OpenState] and [CheckBounds], in that
// order. The other operations are:
//
//   - Catching up: [Dir.MakeCheckpoint] on one node, then [Dir.BeginFetch] and [Dir.Install] on the other.
//   - Creating a directory: [BeginJoin] for a node that joins, and [BeginRestore] from a backup.
//   - Corruption: [Dir.MarkLoss] records it, and [Inspect] reports what is still readable without changing
//     anything.
//
// docs/format/log.md describes every file.
package datadir
