// Package repair rebuilds a corrupt data directory without a leader, which is safe if the node's vote and the
// end of its log are intact. [Salvage] explains why.
//
// The caller proceeds in these steps:
//
//   - [Open] finds the readable pieces of the log, and checks the state.
//   - [Salvage.NextQuery] names the entries that are missing, and [Salvage.AddRange] checks and stores another
//     node's answer. The known part of the log thus grows downwards until it reaches the state.
//   - If the state is lost or the entries are unavailable, the caller fetches a checkpoint from any node.
//   - [Salvage.Repair] writes the result as a new generation of log and state, and switches to it.
//
// Meanwhile [Salvage.ReadRange] and [Salvage.Checkpoint] serve the readable data to other nodes, so nodes that
// are corrupt in different places can repair each other. The package does no network I/O; the caller carries
// the queries and answers.
package repair
