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
	m.addContents()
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
	m.entry = &entry{maxSteps: maxSteps, minSteps: minSteps, subscriptionIDs: make(map[uint64]bool)}
	m.cluster = &clusterState{
		writer: m.writer,
		// This is a placeholder until ClusterInit or Load sets the cluster's feature level.
		level: level{number: command.Level},
	}
	m.totals = &totals{cluster: m.cluster, leftovers: leftoverTotals{byUser: make(map[string]*leftovers)}}
}

// addTables creates the components that hold policies, users, connections, routes, prepared transactions, bridges,
// replays and schedules.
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
	m.crontab = &crontab{
		writer: m.writer, entry: m.entry, cluster: m.cluster, access: m.access, byName: make(map[string]*cronJob),
	}
}

// addContents creates the components that hold addresses, subscriptions, links, messages and deliveries.
func (m *Machine) addContents() {
	m.addresses = &addressTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		routes: m.routes, access: m.access, branches: m.branches,
		bySlot: make([]*address, 1), byName: make(map[string]*address), byInc: make(map[command.Incarnation]*address),
		histories: historyIndex{byOrigin: make(map[string]*history)},
	}
	m.temporaries = &temporaryTable{
		entry: m.entry, cluster: m.cluster, access: m.access, addresses: m.addresses,
		absent: absentOwners{byKey: make(map[processKey]*absentOwner)},
	}
	m.subscriptions = &subscriptionTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, access: m.access, routes: m.routes,
		policies: m.policies, addresses: m.addresses,
		bySlot: make([]*subscription, 1), byID: make(map[uint64]*subscription),
		named: make(map[subscriptionKey]*subscription), pacers: make(map[pacerKey]*pacer),
	}
	m.links = &linkTable{
		writer: m.writer, cluster: m.cluster, totals: m.totals, policies: m.policies, addresses: m.addresses,
		subscriptions: m.subscriptions,
		bySlot:        make([]*link, 1), byID: make(map[uint64]*link),
	}
	m.store = &messageStore{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access,
		addresses: m.addresses, subscriptions: m.subscriptions,
		chunkAt: make(map[chunkKey]uint32), overlays: make(overlayTable), sharedHeads: make(map[uint32]uint32),
		lifetimes: make(map[uint32]lifetime), newest: make(map[valueKey]uint32), valueHashes: make(map[uint32]valueHash),
		bodyRefs: bodyRefs{referenced: make(map[bodyChunk]uint64), others: make(map[bodyLocation]uint32)},
	}
	m.deliveries = &deliveryTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		addresses: m.addresses, subscriptions: m.subscriptions, links: m.links, store: m.store,
		byKey: make(map[deliveryKey]uint32), overlays: make(overlayTable), excluded: make(map[uint32]exclusions),
		backoffs: make(map[uint32]uint32),
	}
	m.pager = &pager{
		cluster: m.cluster, totals: m.totals, addresses: m.addresses, subscriptions: m.subscriptions, store: m.store,
		deliveries: m.deliveries,
	}
}

// addMessaging creates the components that move messages.
func (m *Machine) addMessaging() {
	m.history = &historian{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		addresses: m.addresses, store: m.store, deliveries: m.deliveries, pager: m.pager,
		bySize: timers.Heap[*history]{Which: historyBySize},
	}
	m.backlog = &backlog{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies,
		addresses: m.addresses, subscriptions: m.subscriptions, links: m.links, store: m.store, deliveries: m.deliveries,
		pager: m.pager, history: m.history,
		maxGroups: maxGroups, busyMessages: busyMessages,
	}
	m.duplicates = &duplicateTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, clients: m.clients,
		addresses: m.addresses, store: m.store, deliveries: m.deliveries,
		windows: make([]*duplicateWindow, 1), idle: timers.Heap[*duplicateWindow]{Which: idleHeap},
		spare: timers.Heap[*duplicateWindow]{Which: spareHeap}, maxWindows: maxDuplicateWindows,
		byName: make(map[string]*duplicateWindow),
	}
	m.admission = &admission{
		entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access, clients: m.clients,
		routes: m.routes, addresses: m.addresses, subscriptions: m.subscriptions, store: m.store,
		deliveries: m.deliveries, pager: m.pager, history: m.history, backlog: m.backlog, duplicates: m.duplicates,
	}
	m.dispatcher = &dispatcher{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, bridges: m.bridges,
		addresses: m.addresses, subscriptions: m.subscriptions, links: m.links, store: m.store, deliveries: m.deliveries,
		pager: m.pager, history: m.history, backlog: m.backlog, duplicates: m.duplicates, admission: m.admission,
		results: make(map[uint64]*results),
	}
	m.senders = &senderTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, access: m.access, clients: m.clients,
		bridges: m.bridges, addresses: m.addresses, temporaries: m.temporaries, duplicates: m.duplicates,
		admission: m.admission,
		// A resend window is lost while no link is attached to it. lostOf lists those of each user, up to maxLost.
		maxLost: maxUserLost, streams: make(map[uint64]*stream), windows: make(map[uint64]*window),
		lostOf: make(map[string]*timers.Heap[*window]),
	}
	m.jobs = &jobs{
		writer: m.writer, entry: m.entry, cluster: m.cluster, policies: m.policies, access: m.access, clients: m.clients,
		addresses: m.addresses, temporaries: m.temporaries, subscriptions: m.subscriptions, links: m.links,
		store: m.store, deliveries: m.deliveries, pager: m.pager, history: m.history, backlog: m.backlog,
		duplicates: m.duplicates, dispatcher: m.dispatcher, senders: m.senders,
	}
}

// addControl creates the components that execute the commands of clients, nodes and operators.
func (m *Machine) addControl() {
	m.endpoints = &endpoints{
		entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access, clients: m.clients,
		bridges: m.bridges, addresses: m.addresses, temporaries: m.temporaries, subscriptions: m.subscriptions,
		links: m.links, store: m.store, deliveries: m.deliveries, backlog: m.backlog, dispatcher: m.dispatcher,
		senders: m.senders, jobs: m.jobs,
	}
	m.catalog = &catalog{
		entry: m.entry, policies: m.policies, access: m.access, clients: m.clients, routes: m.routes,
		addresses: m.addresses, temporaries: m.temporaries, subscriptions: m.subscriptions, jobs: m.jobs,
	}
	m.sessions = &sessionTable{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, access: m.access, clients: m.clients,
		branches: m.branches, temporaries: m.temporaries, subscriptions: m.subscriptions, dispatcher: m.dispatcher,
		senders: m.senders, jobs: m.jobs, endpoints: m.endpoints,
		maxPerUser: maxUserSessions, retain: timers.Heap[*session]{Which: byRetention},
		byID:        make(map[command.SessionID]*session),
		ledgers:     make(map[[16]byte]*session),
		countByUser: make(map[string]int),
	}
	m.transactions = &transactions{
		entry: m.entry, cluster: m.cluster, totals: m.totals, access: m.access, clients: m.clients, branches: m.branches,
		addresses: m.addresses, links: m.links, deliveries: m.deliveries, history: m.history, duplicates: m.duplicates,
		admission: m.admission, dispatcher: m.dispatcher, sessions: m.sessions,
	}
	m.members = &membership{
		writer: m.writer, entry: m.entry, cluster: m.cluster, totals: m.totals, clients: m.clients,
		sessions: m.sessions,
		// revision starts at 1, so that a reader can use 0 for "never read".
		revision: 1, byID: make(map[command.NodeID]*member), nodes: make(map[command.NodeID]*node),
		tokens: make(map[string]*joinToken),
	}
	m.operator = &operator{
		entry: m.entry, cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access, clients: m.clients,
		routes: m.routes, bridges: m.bridges, replays: m.replays, addresses: m.addresses, subscriptions: m.subscriptions,
		links: m.links, store: m.store, pager: m.pager, history: m.history, backlog: m.backlog, duplicates: m.duplicates,
		admission: m.admission, jobs: m.jobs, endpoints: m.endpoints, sessions: m.sessions, members: m.members,
		crontab: m.crontab,
	}
	m.meter = &memoryMeter{
		cluster: m.cluster, totals: m.totals, policies: m.policies, access: m.access, clients: m.clients,
		routes: m.routes, bridges: m.bridges, addresses: m.addresses, subscriptions: m.subscriptions, links: m.links,
		store: m.store, deliveries: m.deliveries, pager: m.pager, duplicates: m.duplicates, senders: m.senders,
		sessions: m.sessions, crontab: m.crontab,
	}
}
