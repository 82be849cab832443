package state

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Machine is the replicated state of one group. It isn't safe for concurrent use:
// one goroutine owns it.
type Machine struct {
	group    uint16
	cluster  [16]byte
	history  uint16
	founded  bool // ClusterInit was applied
	level    level
	civil    civilTime
	running  int64
	fault    error // of a command: the node must stop
	skips    []Skipped
	newSkips int // the last of skips, not written yet
	next     nextState
	counters Counters
	traffic  Traffic
	loaded   uint32 // the second of Load
	// handTurn is the id of the subscription at which hand-outs ran out of steps in
	// the last entry, 0 if they didn't: the next entry begins there.
	handTurn uint64

	nodes    map[command.NodeID]*node
	nodeIDs  []command.NodeID // its keys, ascending: every entry looks at them
	members  map[command.NodeID]*member
	lastNode command.NodeID // the highest id ever given [8.2]
	tokens   map[string]*joinToken
	// revision counts changes of members and configuration in memory, so that a reader sees whether there were any.
	revision uint64
	// configuration is raft's, as of the last entry.
	configuration  Configuration
	conns          map[command.ConnID]*conn
	clients        map[clientKey]*client
	sessions       map[command.SessionID]*session
	ofUser         map[string]int // how many of sessions, by principal
	streams        map[uint64]*stream
	results        map[uint64]*results
	users          map[string]*user
	roles, granted map[string]*access // of roles, and of users
	connsOf        map[string]uint32  // how many of conns, by principal
	guarded        bool               // a UserPut was applied once: connections need a user
	userSeed       [32]byte           // of that UserPut
	grace          timers[*session]
	retain         timers[*session]
	unsettled      timers[*link] // by running time
	windows        map[uint64]*window
	lost           timers[*window]             // windows that nobody has attached, by civil time
	lostOf         map[string]*timers[*window] // the same by principal
	policies       []*policy                   // by their patterns, the least specific first
	ruling         uint64                      // counts changes of policies in memory, from 1
	holding        []*address                  // those whose senders get no credit, being full
	holdTurn       uint64                      // counts changes of holding
	// former are sessions of earlier histories that are still to be forgotten, by id; the tables don't have them.
	former []*session

	duplicates duplicates
	branches   branches
	accounts   accounts
	moves      []move // of this entry

	addresses   []*address // by slot; slot 0 is none, free ones are nil
	freeAddress []uint32
	byName      map[string]*address
	byInc       map[command.Incarnation]*address
	links       []*link // by slot, as addresses
	freeLink    []uint32
	linkByID    map[uint64]*link
	// subscriptions are those of topics, by slot, as addresses.
	subscriptions    []*subscription
	freeSubscription []uint32
	subscriptionByID map[uint64]*subscription
	named            map[subscriptionKey]*subscription
	deliveryAt       map[deliveryKey]uint32 // of topics
	published        []*address             // topics that got messages in this entry
	wildcards        wildcards

	messages    slab[message]
	deliveries  slab[delivery]
	chunks      slab[chunk]
	cells       slab[cell] // of heads
	timers      slab[expiry]
	expiries    [2]expiryHeap       // by moments in civil time, and by those that count from a message's coming
	lifetimes   map[uint32]lifetime // by message; only where its timer does not tell all
	backoffs    map[uint32]uint32   // timers, by delivery of a topic
	chunkAt     map[chunkKey]uint32
	newest      map[valueKey]uint32   // messages that are the newest of their last value
	valueSums   map[uint32]valueSum   // of those, by message
	overlays    map[uint32][]byte     // by message; only of those that have one
	remarks     map[uint32][]byte     // by delivery; what overlays are for a message of a topic, of which each subscription has its own
	moved       map[uint32]origin     // by message; dead letters and what was fed
	holders     map[origin]uint32     // how many messages elsewhere have their body there
	apart       map[bodyChunk]uint32  // how many bodies of a chunk belong to messages elsewhere
	excluded    map[uint32]exclusions // by delivery; undeliverable-here
	groupsKnown int                   // groups with a key, of all subscriptions
	// kept is what overlays, results, outcomes, branches and refusals cost, partBytes what the large commands under way have in memory.
	kept, partBytes uint64
	room            room            // as of the last entry's end
	ending          []*link         // return jobs, by id [4.2]
	working         []*subscription // deletions and purges under way, by id
	sweeps          []*sweep        // by incarnation
	touched         []*subscription // those that may have something to hand out
	lapsing         []*address      // temporary nodes, and addresses with wildcards, whose time may be over
	// maxSteps bounds an entry's work [4.2]; leastSteps is what jobs and hand-outs get
	// behind an entry full of commands.
	maxSteps, leastSteps int
	maxOfUser            int              // sessions and tokens of one user
	maxLost              int              // lost windows of one user
	maxGroups            int              // that a subscription remembers
	steps                int              // done in this entry
	branchSteps          int              // spent in it on prepared transactions
	looks                int              // messages that selectors may still look at in it
	ticked               bool             // a Tick is in this entry
	index                uint64           // of this entry
	place                int              // of this command in it
	made                 int              // addresses that it has made by use
	record               command.Record   // that this command stands in
	effects              []command.Effect // of this entry
	applied              []command.Effect // EffectApplied and EffectExpected, one per node
	plan                 plan             // from check to change
	decoder              command.Decoder  // of records
	inner                command.Decoder  // of commands that came in parts
	out                  Changes          // of this entry
	digest               uint64           // after the last entry
	hash                 *xxhash.Digest   // of this entry
	dirty                dirty            // what flush writes
	keyBuf               []byte           // scratch
	valueBuf             []byte           // scratch
	scratch              []uint64         // scratch
	headBuf              []byte           // scratch
}

// New is the machine before the first entry.
func New(group uint16) *Machine {
	m := &Machine{
		group:     group,
		level:     level{number: command.Level},
		nodes:     make(map[command.NodeID]*node),
		revision:  1,
		ruling:    1,
		members:   make(map[command.NodeID]*member),
		tokens:    make(map[string]*joinToken),
		conns:     make(map[command.ConnID]*conn),
		clients:   make(map[clientKey]*client),
		sessions:  make(map[command.SessionID]*session),
		ofUser:    make(map[string]int),
		users:     make(map[string]*user),
		roles:     make(map[string]*access),
		granted:   make(map[string]*access),
		connsOf:   make(map[string]uint32),
		streams:   make(map[uint64]*stream),
		results:   make(map[uint64]*results),
		grace:     timers[*session]{which: 0},
		retain:    timers[*session]{which: 1},
		windows:   make(map[uint64]*window),
		lostOf:    make(map[string]*timers[*window]),
		addresses: make([]*address, 1),
		byName:    make(map[string]*address),
		byInc:     make(map[command.Incarnation]*address),
		links:     make([]*link, 1),
		linkByID:  make(map[uint64]*link),

		subscriptions:    make([]*subscription, 1),
		subscriptionByID: make(map[uint64]*subscription),
		named:            make(map[subscriptionKey]*subscription),
		deliveryAt:       make(map[deliveryKey]uint32),

		duplicates: newDuplicates(),
		branches:   newBranches(),
		accounts:   newAccounts(),

		lifetimes: make(map[uint32]lifetime),
		backoffs:  make(map[uint32]uint32),

		chunkAt: make(map[chunkKey]uint32),
		newest:  make(map[valueKey]uint32), valueSums: make(map[uint32]valueSum),
		overlays: make(map[uint32][]byte), remarks: make(map[uint32][]byte),
		moved:    make(map[uint32]origin),
		holders:  make(map[origin]uint32),
		apart:    make(map[bodyChunk]uint32),
		excluded: make(map[uint32]exclusions),
		hash:     xxhash.New(),
		maxSteps: maxSteps, leastSteps: leastSteps, maxOfUser: maxUserSessions, maxLost: maxUserLost, maxGroups: maxGroups,
	}
	return m
}

// Next is when the machine wants the next entry.
func (m *Machine) Next() Due {
	return Due{
		Running: min(m.grace.next(), m.unsettled.next()),
		Civil:   min(m.civil.due(min(m.retain.next(), m.lost.next(), m.branches.told.next(), m.duplicates.due.next())), m.nextExpiry()),
		Job:     len(m.former) > 0 || m.Jobs() > 0 || len(m.touched) > 0 || m.crowded(),
	}
}

// Owes says that messages which wait may still go to links with an allowance, in later entries.
func (m *Machine) Owes() bool { return len(m.touched) > 0 || len(m.ending) > 0 }

// Jobs counts what goes on in later entries [4.2]: returns of ended links, purges, deletions and sweeps.
func (m *Machine) Jobs() int { return len(m.ending) + len(m.working) + len(m.sweeps) }

// Digest is the running hash over all changes up to the last entry applied [7.2].
func (m *Machine) Digest() uint64 { return m.digest }

// Cluster is the cluster's identity and history; ok is false before ClusterInit.
func (m *Machine) Cluster() (id [16]byte, history uint16, ok bool) {
	return m.cluster, m.history, m.founded
}

// Times are the stamps of the last entry, in ms: civil since 1970, running since the
// cluster began. The next leader's stamps must not be lower.
func (m *Machine) Times() (civil, running int64) { return m.civil.now, m.running }

// Epoch is the node's present epoch and the number that its next record must have.
// Zero epoch: the node has none now.
func (m *Machine) Epoch(id command.NodeID) (epoch command.Epoch, next uint64) {
	n := m.nodes[id]
	if n == nil || n.epoch == 0 {
		return 0, 0
	}
	return n.epoch, n.last + 1
}

// Nodes lists the nodes that have an epoch now, ascending.
func (m *Machine) Nodes() []command.NodeID {
	return m.liveNodes()
}

// liveNodes lists the nodes that have an epoch, ascending.
func (m *Machine) liveNodes() []command.NodeID {
	return slices.DeleteFunc(slices.Clone(m.nodeIDs), func(id command.NodeID) bool { return m.nodes[id].epoch == 0 })
}

// Queue is the queue of that name.
func (m *Machine) Queue(name string) (QueueInfo, bool) {
	a := m.byName[name]
	if a == nil {
		return QueueInfo{}, false
	}
	return a.info(), true
}

// Queues lists all queues by name.
func (m *Machine) Queues() []QueueInfo {
	all := make([]QueueInfo, 0, len(m.byName))
	for _, name := range sortedKeys(m.byName) {
		all = append(all, m.byName[name].info())
	}
	return all
}

// Connections lists the live connections by id.
func (m *Machine) Connections() []ConnInfo {
	all := make([]ConnInfo, 0, len(m.conns))
	for _, id := range sortedKeys(m.conns) {
		all = append(all, m.conns[id].info())
	}
	return all
}

// Sessions counts sessions and tokens, ended ones that are still retained included.
func (m *Machine) Sessions() int { return len(m.sessions) }

// Counters are the machine's sums.
func (m *Machine) Counters() Counters { return m.counters }

// ordered is what keys of the machine's maps are made of.
type ordered interface {
	~uint16 | ~uint32 | ~uint64 | ~string
}

// sortedKeys is the one way in which this package walks over a map [4.3].
func sortedKeys[K ordered, V any](in map[K]V) []K {
	keys := make([]K, 0, len(in))
	for k := range in {
		keys = append(keys, k)
	}
	if !mutant.On(mutant.MapOrder) {
		slices.Sort(keys)
	}
	return keys
}
