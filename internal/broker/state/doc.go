// Package state is the broker's replicated state machine: addresses, subscriptions, links, sessions, transactions
// and their outcomes. Every node applies the same Raft log to its own [Machine]. Each entry yields changes, which
// are keys and values for the disk, and effects, which are notifications for connections and nodes.
//
// Package replica calls it on the apply goroutine, where the reads of the admin API and other services run too. They
// get only the machine's [View]. The package knows nothing of wire protocols, Raft, Pebble or the network.
// docs/format/state.md specifies every key and value.
//
// # Where to start
//
// Read apply.go, which applies one entry from start to end. commands.go routes each command to its check step and
// its change step, and transactions.go shows both for a commit. sessions_outcome.go explains how a client learns
// the outcome after a failover. A message enters an address in admission.go and leaves it in dispatcher.go.
//
// # Invariants
//
//   - Equal entries at equal indexes give equal changes and effects on every node. Nothing reads a clock, uses
//     randomness or depends on map order. Nodes compare their [View.Digest] to verify this. The exception is that a
//     machine may tell more connections of a change than it concerns (clients_notify.go).
//   - [Load] rebuilds from the stored keys a machine that behaves exactly like the one that wrote them.
//   - A command runs in two steps. The check step only reads, and may refuse. The change step cannot fail. A panic
//     in the check step becomes a refusal, and a panic in the change step stops the node.
//   - An entry does about 10,000 steps of work at most. Anything larger becomes a job.
//   - A message is in exactly one place: waiting in a queue, held by one link, or consumed (C13).
//   - A change to what an entry does needs a new feature level, and lower levels keep their behaviour. Each such
//     change has a name, which is a [command.Feature].
//
// Codes such as C13 and [4.4] refer to internal/rules.md.
//
// # Terms
//
//   - A node proposes its commands in numbered records, and a log entry holds several records. A command's log
//     position is its entry's index and its position in that entry. It is the ID of whatever the command creates.
//   - A connection's gateway node is the node that accepted it. An epoch is one period in which a node takes part
//     in the cluster, and a node's connections end with its epoch.
//   - An address is a queue or a topic. Its incarnation identifies it from creation to deletion.
//   - A delivery is the state of one message in one subscription. A link holds it until it is settled or returned.
//   - A step is the unit of work, roughly the cost of touching one message. Step counts decide where an entry
//     stops, so they must be equal on all nodes, including one that has just restarted.
//   - A job is work that continues over several entries. While there is one, the leader proposes ticks.
//   - A timeline is the period between two restores or forced recoveries.
//   - Each entry carries the wall-clock time and the cluster's uptime, which pauses while the cluster is down.
//     Steady time is wall-clock time without the jumps of an operator who sets the clock.
//
// # Memory
//
// Messages, deliveries and timers can number in the millions, so they live in slabs without pointers and are
// addressed by index. The variables mi and di are the slab indexes of a message and a delivery, and 0 means none.
// Waiting messages are paged out between entries (pager.go), so an index is valid for only one entry unless a
// link holds that message or delivery.
//
// # Packages below this one
//
// Package keys encodes the stored keys, seqnum defines the sequence numbers of messages and their order, slab stores
// values without pointers, and timers is a heap of objects that wait for a time. Package match indexes equality
// selectors and the messages that they look for. Package statetest runs a machine for the tests of other packages,
// and reference tests it against a model that is written from the manual.
//
// Package compact has the containers for what stays in memory of messages that are paged out, and a sorted set.
//
// # Components
//
// The data of a Machine is in its components. The struct of component x is at the top of x.go, and its methods are
// in x.go and x_*.go. Only the behaviour of old feature levels is kept apart, in legacy*.go, which a first reading can
// skip. From the bottom up, the components are:
//
//	writer         the changes for the disk, and their digest
//	entry          scratch state of the current entry: position, steps, effects
//	cluster        identity, feature level, clocks, skipped entries
//	totals         counters, memory costs and free capacity
//
//	policies       policies, and the resulting rules of each address
//	access         users, roles, permissions and quota accounts
//	clients        open connections and their clients
//	routes         routes, and the addresses in which a sent message arrives
//	branches       prepared transactions
//	bridges        bridges, and their claims on addresses
//	replays        replays from histories, and their progress
//	crontab        schedules, and how far each has come
//
//	addresses      queues and topics, by name and by incarnation
//	temporaries    the owners of temporary addresses
//	subscriptions  the subscriptions of topics, pauses, and what waits for dispatch or for a job
//	links          consumer links and their credit
//	store          the records of messages, and their timers
//	deliveries     the records of deliveries, and which link holds each
//	pager          which of those records are in memory; finding a message that may be on disk
//
//	history        the records of messages that have left, and which of them must go
//	backlog        the order of waiting messages: priorities, selectors, groups, delays, last values
//	duplicates     duplicate IDs
//	admission      limits, quotas, and adding messages to addresses, including dead letters
//	dispatcher     delivering, settling and returning messages
//	senders        sends, numbered streams and resend windows
//	jobs           deletions, purges, returns and sweeps
//
//	endpoints      opening, resuming and ending links
//	catalog        a client's requests about client IDs, addresses and subscriptions
//	sessions       sessions, tokens and outcomes; opening and ending connections
//	transactions   commit, prepare and rollback
//	members        members, epochs, join tokens and the Raft configuration
//	operator       administrative commands that affect several components
//	meter          the memory in use
//
// The tests in the folder structure enforce these rules:
//   - A component uses only components that come before it in this list, and has a field for each. It never holds
//     the Machine, and does not reach one component through another. The only upward call goes from totals to
//     meter, through an interface.
//   - A component may read the fields of those that it uses. It assigns only its own, and those of writer, entry
//     and totals. Only Load fills the fields of all components.
//
// A component that is passed an object, such as an address or a message, may change it. After a change to a stored
// field, it calls the owner's mark method, such as markLink, which adds the object to a dirty list. At the end of the
// entry, flush.go writes everything in those lists.
package state
