// Package replica is one node's share of the replicated log. It takes commands from the node's connections,
// replicates them with Raft, applies them to the state machine in order, and returns the effects to the
// connections. It is the only package that imports Raft. It knows no wire protocol, and interprets only the
// commands that concern nodes.
//
// # Terms
//
//   - A record is a numbered batch of commands from one node. The leader packs the records of all nodes into
//     Raft entries. The state applies a node's records only in unbroken sequence, so resending one is always
//     safe.
//   - An effect is one result of applying an entry, addressed to a connection or a node.
//   - An epoch is one period in which a node may serve clients. It begins with the node's NodeUp command, whose
//     log index identifies it. It ends with NodeDown or the next NodeUp, and so do the node's connections.
//   - A read barrier is Raft's ReadIndex. A successful one also gives the node a lease: the permission to write
//     deliveries to its clients for one second.
//   - A note is a small message between nodes outside Raft. It may be lost.
//   - A checkpoint is a copy of the stored state at one index. It takes the place of Raft's snapshot.
//   - A digest is a running hash of the state's changes. Nodes compare digests to detect divergence.
//   - A timeline is a counter that every restore and forced recovery raises.
//
// # The path of a command
//
//   - [Replica.Propose] adds a record to the node's proposal queue, which keeps it until this replica has
//     applied it (proposals.go).
//   - The node forwards the record to the leader (propose.go).
//   - The leader packs records into an entry (pack.go), timestamps it (clock.go) and proposes it to Raft.
//   - Each node routes Raft's output (ready.go), and writes all queued entries with one fsync (append.go).
//   - Each node applies the committed entry, stores the changes and gives the effects to its [Mailbox]
//     (apply.go).
//
// # Structure
//
// All decisions are made by three step functions, which take values and return values: the Raft step
// (consensus.go), the append step and the apply step. steps.go connects them with queues. A fourth, the
// maintenance step, truncates the log and creates checkpoints (maintenance.go). A [Replica] runs the steps on
// goroutines (drive.go). A [Stepper] lets its caller run them, so that the simulator can run a whole cluster on
// one goroutine.
//
// The parts of the Raft step share one view of the node (view.go), which follows Raft's state (role.go). The leader's
// state is a value that each election creates (leader.go).
//
// The other files add rules to these steps:
//
//   - Fencing: epoch.go, liveness.go and barrier.go.
//   - Telling followers of commits: notice.go and early_commit.go.
//   - Elections and leadership: failover.go, leadership.go, stall.go and learn.go.
//   - Membership: bootstrap.go, member.go and configuration.go.
//   - A standby site: standby.go and promotion.go.
//   - Lagging nodes: snapshot.go and fetch.go.
//   - Corruption: recover.go, confirm.go, lost_entries.go, digest.go and scrub.go.
//   - Full disks: capacity.go and full_node.go.
//
// A Replica also runs four packages that do not depend on Raft: snapshot transfers checkpoints, recovery
// restores a corrupt data directory, scrub looks for corruption, and diskspace watches the disk.
//
// # Invariants
//
//   - No command is answered before a majority has it on disk (rule C14 in internal/rules.md). The only
//     exception is the demo's unsafe mode, which safety.go describes.
//   - A failed write or fsync is never retried, unless the disk is merely full. Options.Fatal is called and
//     must end the process.
//   - Effects reach the Mailbox in log order, after their entry's changes were handed to the store. Only
//     effects for the node's current epoch are delivered.
//   - The queue from the append and apply steps back to Raft is unbounded. A bound could deadlock, with Raft
//     and storage each waiting for the other.
package replica
