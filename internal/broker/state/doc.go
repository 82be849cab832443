// Package state is the deterministic machine at the heart of the broker:
// addresses, subscriptions, links, sessions, transactions and their outcomes. It
// takes the entries of one group's log and answers with effects (what connections
// and nodes are to be told) and changes (keys and values for the disk).
//
// Invariants:
//   - Equal entries at equal indexes give equal effects and changes on every node
//     [4.3]: no clock, no randomness, no map order. Digest is the running proof.
//   - Load of the keys that Apply has written gives exactly the machine that wrote
//     them; both go on alike. Nothing that decides lives in memory alone.
//   - A command is checked (reads only, may refuse) and then changed (can't fail)
//     [4.4]. A panic in the check is a refusal; a panic in the change stops the node.
//   - An entry costs at most about 10,000 steps (messages touched); what is larger
//     stands as a job and goes on in later entries [4.2].
//   - A message is in exactly one place: waiting in a queue, held by one link, or
//     gone because it was consumed (C13).
//
// What scales with messages, deliveries and outcomes lives in pointer-free slabs
// addressed by uint32 [5.1]. Waiting messages are paged out (store_pager.go), so the
// slab index of a message without a delivery or a last value is valid for one entry only.
//
// Caller: replica, on its apply goroutine; admin reads there too. The package must
// not know AMQP frames, raft, Pebble or the network. docs/format/state.md draws
// every key and value.
//
// # Parts
//
// Machine applies entries (apply.go), dispatches commands (dispatch.go), orders the writes (flush.go) and has the
// exported API. Its data is in parts. The methods of the part x are in x.go and x_*.go, and its struct is at the top
// of x.go. From the bottom up:
//
//	writer        the changes for the disk, and their digest
//	entry         scratch of the current entry: position, steps, effects
//	cluster       identity, feature level, clocks, skipped entries
//	totals        counters, memory sums and free capacity
//
//	policies      policies, and the rules of an address
//	access        users, roles, permissions and quota accounts
//	clients       open connections and their clients
//	branches      prepared transactions
//	addresses     addresses and subscriptions
//	links         consumer links and their credit
//	store         the records of messages and deliveries, and their timers
//
//	backlog       the order of waiting messages: priorities, selectors, groups, delays, last values
//	duplicates    duplicate ids
//	admission     limits, quotas, and the way into an address, also for dead letters
//	dispatcher    delivery, settlement and return of messages
//	senders       sends, numbered streams and resend windows
//	jobs          deletions, purges, returns and sweeps, which may take several entries
//
//	endpoints     opening, resuming and ending links
//	catalog       a client's requests about client IDs, addresses and subscriptions
//	sessions      sessions, tokens and outcomes; opening and ending connections
//	transactions  commit, prepare and rollback
//	members       members, epochs, join tokens and Raft's configuration
//	operator      administrative commands that reach across parts
//	meter         the memory in use
//
// parts_test.go enforces these rules:
//   - A part uses only parts that come before it in this list, and has a field for each. It never holds the Machine,
//     and does not reach one part through another. The only upward call goes from totals to meter, by an interface.
//   - A part may read the fields of the parts that it uses. It assigns only its own, and those of writer, entry and
//     totals. Load alone fills the fields of all parts.
//
// The rules cover the parts' fields, not the objects in them: a part that is handed an address, a link or a message
// may change it, and then calls the owner's mark method so that the change is written.
package state
