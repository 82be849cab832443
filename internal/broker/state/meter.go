package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
)

// memoryMeter estimates the memory that the state uses, from the number of objects of each kind and the fixed
// costs in totals.go. It changes nothing.
type memoryMeter struct {
	cluster       *clusterState
	totals        *totals
	policies      *policyTable
	access        *accessControl
	clients       *clientTable
	routes        *routeTable
	bridges       *bridgeTable
	crontab       *crontab
	addresses     *addressTable
	subscriptions *subscriptionTable
	links         *linkTable
	store         *messageStore
	deliveries    *deliveryTable
	pager         *pager
	duplicates    *duplicateTable
	senders       *senderTable
	sessions      *sessionTable
}

// memoryUsed returns the bytes that count against the memory budget. Sends are refused based on it, so it must
// be the same on every node. It must therefore not change with a restart, or depend on which messages a node
// has paged out to disk. It leaves out histories, which must never be the cause of a refusal.
func (mm *memoryMeter) memoryUsed() uint64 {
	n := mm.totals.recordBytes + mm.totals.indexBytes + mm.routes.bytes + mm.crontab.bytes
	n += uint64(mm.store.messages.Len())*messageCost + uint64(mm.store.chunks.Len())*chunkCost +
		uint64(mm.deliveries.records.Len())*deliveryCost + uint64(mm.store.cells.Len()+mm.store.sharedCells)*cellCost
	n += uint64(mm.store.residentTimers())*expiryCost + uint64(mm.totals.groupsKnown)*groupCost
	n += uint64(len(mm.store.lifetimes))*lifetimeCost + uint64(len(mm.deliveries.backoffs))*backoffCost
	n += uint64(len(mm.access.accounts.payers)) * payerCost
	n += uint64(mm.store.moved.Len())*movedCost + mm.store.bodyRefs.cost(mm.cluster)
	n += uint64(len(mm.subscriptions.byID))*subscriptionCost + uint64(len(mm.deliveries.byKey))*topicDeliveryCost
	n += uint64(len(mm.addresses.byInc)-mm.addresses.histories.count) * mm.cluster.queueCost()
	n += uint64(len(mm.links.byID)) * linkCost
	n += uint64(len(mm.clients.conns))*connCost + uint64(len(mm.sessions.byID))*sessionCost +
		uint64(len(mm.senders.streams))*streamCost
	n += uint64(len(mm.subscriptions.pacers))*pacerCost + mm.totals.paces*paceCost
	n += uint64(len(mm.senders.windows)) * windowCost
	n += uint64(len(mm.bridges.byName))*bridgeCost + uint64(len(mm.bridges.claims))*claimCost
	n += uint64(len(mm.access.users))*userCost + uint64(len(mm.policies.list))*policyCost +
		uint64(len(mm.store.valueHashes))*valueCost
	n = mm.pager.withPaging(n + mm.pager.pagedWeight() - mm.store.usage.history.pageable())
	if !mm.cluster.has(command.PartsAreFree) {
		n += mm.totals.partBytes
	}
	if mm.cluster.has(command.SelectorsCostMemory) {
		n += mm.totals.filterBytes
	}
	if mm.cluster.has(command.RetriesTakeTurns) {
		n += mm.totals.dueRetries * dueRetryCost
	}
	return n + mm.totals.sortedAhead*sortedAheadCost + mm.duplicates.duplicateBytes()
}
