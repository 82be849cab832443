package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// flush writes the log entry's changes: first the deletions, then the new values, then the clock record with
// the digest. The digest is a running hash of all changes, which nodes compare to detect a replica that has
// diverged. It depends on the order below, so that order must never change.
func (m *Machine) flush() {
	m.writer.beginDigest()
	m.writer.flushDeletions()
	m.cluster.flushLevel()
	m.cluster.flushTimeSet()
	m.cluster.flushUnconfirmed()
	m.cluster.flushSkips()
	m.cluster.flushBackup()
	m.members.flushNodes()
	m.clients.flushConns()
	m.members.flushMembers()
	m.access.flushUsers()
	m.policies.flushPolicies()
	m.access.flushAccess()
	m.access.flushSendClocks()
	m.subscriptions.flushPauses()
	m.subscriptions.flushDisposals()
	m.sessions.flushSessions()
	m.senders.flushStreams()
	m.dispatcher.flushResults()
	m.senders.flushWindows()
	m.duplicates.flushDuplicates()
	m.branches.flushBranches()
	m.addresses.flushAddresses()
	m.subscriptions.flushSubscriptions()
	m.links.flushLinks()
	m.backlog.flushGroups()
	m.subscriptions.flushPaces()
	m.jobs.flushSweeps()
	m.store.flushIndexes()
	m.store.flushMessages()
	m.deliveries.flushDeliveries()
	m.store.flushValues()
	m.bridges.flushBridges()
	m.replays.flushReplays()
	m.routes.flushRoutes()
	m.crontab.flushSchedules()
	m.history.flushShedding()
	m.addresses.flushSharedGap()
	m.flushClock()
}

// flushClock writes the last record of every entry: the wall clock and the cluster's uptime, the counters and
// the digest. The digest covers all of the entry's changes, including this record up to the digest itself.
func (m *Machine) flushClock() {
	v := putInt(m.writer.valueBuf[:0], m.cluster.wall.now)
	v = putInt(v, m.cluster.uptime)
	v = putUint(v, m.dispatcher.resumeAt)
	c := &m.totals.counters
	for _, n := range [...]uint64{
		c.LostPresettled, c.DeadLettered, c.Committed, c.RolledBack, c.Expired, c.Resent,
		c.ExpiredMessages, c.Displaced, c.Duplicates, c.ForgottenIDs, m.duplicates.lastID,
	} {
		v = putUint(v, n)
	}
	v = putInt(putUint(v, m.cluster.wall.sets), m.cluster.wall.shift)
	// This adds nothing except in upgrade tests (next_on.go).
	v = m.appendNext(v)
	if m.totals.copied > 0 {
		v = putUint(v, m.totals.copied)
	}
	if m.totals.overdraft > 0 { // it is a part of copied
		v = putUint(v, m.totals.overdraft)
	}
	key := m.writer.key(keys.Clock)
	m.writer.addToDigest(opPut, key, v)
	m.writer.endDigest()
	v = binary.BigEndian.AppendUint64(v, m.writer.digest)
	m.writer.out.Put(key, v)
	m.writer.valueBuf = v
}
