package state

import (
	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
)

// This file creates the components of a Machine, and gives each a pointer to the lower components that it uses.
// doc.go lists them.
//
// Two conventions appear below. A table that is indexed by slot starts with length 1, because slot 0 means "none".
// An object that is in two heaps at once has a key and an index for each, and Which: 1 makes a heap use the second
// pair.

// New returns an empty machine for a Raft group, ready for its first entry.
func New(group uint16) *Machine {
	m := &Machine{}
	m.addBasics(group)
	m.addTables()
	m.addMessaging()
	m.addControl()
	m.addHandlers()
	// totals refuses sends when memory is full, but the meter reads nearly all other components and is created
	// last.
	m.totals.meter = m.meter
	return m
}

// addBasics creates the components that all others may use.
func (m *Machine) addBasics(group uint16) {
	m.writer = &writer{group: group, hash: xxhash.New()}
	m.entry = &entry{maxSteps: maxSteps, minSteps: minSteps}
	m.cluster = &clusterState{
		writer: m.writer,
		// This is a placeholder until ClusterInit or Load sets the cluster's feature level.
		level: level{number: command.Level},
	}
	m.totals = &totals{cluster: m.cluster, leftovers: leftoverTotals{byUser: make(map[string]*leftovers)}}
}

// addTables creates the components that hold policies, users, connections, prepared transactions, addresses,
// links and messages.
func (m *Machine) addTables() {
	m.policies = &policyTable{
		writer: m.writer, cluster: m.cluster,
		// A new address has cached its rules at generation 0, so that cache starts out stale.
		generation: 1,
	}
	m.access = &accessControl{
		writer: m.writer, entry: m.entry, cluster: m.cluster,
		accounts: newAccounts(), users: make(map[string]*user), roles: make(map[string]*access),
		granted: make(map[string]*access),
	}
	m.clients = &clientTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, access: m.access,
		conns: make(map[command.ConnID]*conn), byKey: make(map[clientKey]*client),
		claims: make(map[clientKey][]*conn),
	}
	m.routes = &routeTable{writer: m.writer, cluster: m.cluster, access: m.access, sources: make(map[string]*routeSource)}
	m.branches = &branchTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, access: m.access, routes: m.routes,
		reserved: reservations{}, byUser: make(map[string]*userBranches), byTx: make(map[command.TxID]*branch),
	}
	m.bridges = &bridgeTable{
		writer: m.writer, cluster: m.cluster, byName: make(map[string]*bridge),
		claims: make(map[claimKey]*bridgeClaim), targets: make(map[command.ConnID]*bridgeClaim),
	}
	m.replays = &replayTable{writer: m.writer, totals: m.totals, bySource: make(map[string][]*storedReplay)}
	m.addresses = &addressTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		routes: m.routes, access: m.access, branches: m.branches,
		bySlot: make([]*address, 1), subscriptions: make([]*subscription, 1), byName: make(map[string]*address),
		byInc: make(map[command.Incarnation]*address), subscriptionByID: make(map[uint64]*subscription),
		histories: historyIndex{byOrigin: make(map[string]*history)},
		named:     make(map[subscriptionKey]*subscription), absent: absentOwners{byKey: make(map[processKey]*absentOwner)},
	}
	m.links = &linkTable{
		writer: m.writer, cluster: m.cluster, totals: m.totals, policies: m.policies, addresses: m.addresses,
		bySlot: make([]*link, 1), byID: make(map[uint64]*link),
	}
	m.store = &messageStore{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		access: m.access, addresses: m.addresses, links: m.links,
		chunkAt: make(map[chunkKey]uint32), overlays: make(map[uint32][]byte),
		sharedHeads: make(map[uint32]uint32),
		deliveryAt:  make(map[deliveryKey]uint32), subOverlays: make(map[uint32][]byte),
		excluded: make(map[uint32]exclusions), lifetimes: make(map[uint32]lifetime),
		backoffs: make(map[uint32]uint32), newest: make(map[valueKey]uint32), valueHashes: make(map[uint32]valueHash),
		bodyRefs: bodyRefs{referenced: make(map[bodyChunk]uint64), others: make(map[bodyLocation]uint32)},
	}
}

// addMessaging creates the components that move messages.
func (m *Machine) addMessaging() {
	m.history = &historian{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		addresses: m.addresses, store: m.store, bySize: timers.Heap[*history]{Which: historyBySize},
	}
	m.backlog = &backlog{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		addresses: m.addresses, links: m.links, store: m.store, history: m.history,
		maxGroups: maxGroups,
	}
	m.duplicates = &duplicateTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		clients: m.clients, addresses: m.addresses, store: m.store,
		windows: make([]*duplicateWindow, 1), idle: timers.Heap[*duplicateWindow]{Which: 1},
		maxWindows: maxDuplicateWindows,
		newest:     make(map[idHash]uint32), byName: make(map[string]*duplicateWindow),
	}
	m.admission = &admission{
		entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access,
		clients: m.clients, addresses: m.addresses, store: m.store, backlog: m.backlog, routes: m.routes,
		duplicates: m.duplicates, history: m.history,
	}
	m.dispatcher = &dispatcher{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		addresses: m.addresses, links: m.links, store: m.store, backlog: m.backlog, admission: m.admission,
		duplicates: m.duplicates, history: m.history, bridges: m.bridges, results: make(map[uint64]*results),
	}
	m.senders = &senderTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals,
		access: m.access, clients: m.clients, addresses: m.addresses, duplicates: m.duplicates,
		admission: m.admission, bridges: m.bridges,
		// A resend window is lost while no link is attached to it. lostOf lists those of each user, up to maxLost.
		maxLost: maxUserLost, streams: make(map[uint64]*stream), windows: make(map[uint64]*window),
		lostOf: make(map[string]*timers.Heap[*window]),
	}
	m.jobs = &jobs{
		writer: m.writer, entry: m.entry, cluster: m.cluster, policies: m.policies, access: m.access,
		clients: m.clients, addresses: m.addresses, links: m.links, store: m.store, backlog: m.backlog,
		duplicates: m.duplicates, dispatcher: m.dispatcher, senders: m.senders, history: m.history,
	}
}

// addControl creates the components that execute the commands of clients, nodes and operators.
func (m *Machine) addControl() {
	m.endpoints = &endpoints{
		entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access,
		addresses: m.addresses, links: m.links, store: m.store, backlog: m.backlog, dispatcher: m.dispatcher,
		senders: m.senders, jobs: m.jobs, bridges: m.bridges, clients: m.clients,
	}
	m.catalog = &catalog{
		entry: m.entry, access: m.access, clients: m.clients, routes: m.routes, addresses: m.addresses, jobs: m.jobs,
	}
	m.sessions = &sessionTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, access: m.access, clients: m.clients,
		branches: m.branches, addresses: m.addresses, dispatcher: m.dispatcher, senders: m.senders, jobs: m.jobs,
		endpoints:  m.endpoints,
		maxPerUser: maxUserSessions, retain: timers.Heap[*session]{Which: byRetention},
		byID:        make(map[command.SessionID]*session),
		ledgers:     make(map[[16]byte]*session),
		countByUser: make(map[string]int),
	}
	m.transactions = &transactions{
		entry: m.entry, cluster: m.cluster, totals: m.totals, access: m.access, branches: m.branches,
		addresses: m.addresses, links: m.links, store: m.store, duplicates: m.duplicates, admission: m.admission,
		dispatcher: m.dispatcher, sessions: m.sessions, clients: m.clients, history: m.history,
	}
	m.members = &membership{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, clients: m.clients,
		sessions: m.sessions,
		// revision starts at 1, so that a reader can use 0 for "never read".
		revision: 1, byID: make(map[command.NodeID]*member), nodes: make(map[command.NodeID]*node),
		tokens: make(map[string]*joinToken),
	}
	m.operator = &operator{
		entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access,
		clients: m.clients, addresses: m.addresses, links: m.links, store: m.store, backlog: m.backlog,
		duplicates: m.duplicates, admission: m.admission, jobs: m.jobs, sessions: m.sessions, members: m.members,
		bridges: m.bridges, replays: m.replays, endpoints: m.endpoints, routes: m.routes, history: m.history,
	}
	m.meter = &memoryMeter{
		cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access, clients: m.clients,
		addresses: m.addresses, links: m.links, store: m.store, duplicates: m.duplicates, senders: m.senders,
		sessions: m.sessions, bridges: m.bridges, routes: m.routes,
	}
}
