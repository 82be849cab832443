package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file remembers refused and skipped sends, and looping and dropped messages. Only monitoring depends on them.

// unmetDemand is the last send or transaction that an address had no room for. It is not stored.
type unmetDemand struct {
	second          uint32 // a result of clusterState.second
	messages, bytes uint64
	// payer is the user whose quota of stored bytes refused it, or nil if the address's own limit did.
	payer *account
}

// noteRefusal remembers that a limit of d's address has refused d.
func (ad *addressTable) noteRefusal(d *demand, refused *command.Refusal) {
	if refused.Condition == command.CondLimit || refused.Condition == command.CondTooLarge {
		d.address.refused = &unmetDemand{
			second: ad.cluster.second(), messages: uint64(max(0, d.messages)), bytes: uint64(max(0, d.bytes)),
		}
	}
}

// noteQuotaRefusal remembers that a user's quota has refused to store so many bytes in a, which may be nil.
func (ad *addressTable) noteQuotaRefusal(a *address, payer *account, bytes int64) {
	if a != nil {
		a.refused = &unmetDemand{second: ad.cluster.second(), bytes: uint64(bytes), payer: payer}
	}
}

// countSkipped counts a message for the named address that is not stored, so that none disappears without a trace.
func (ad *addressTable) countSkipped(id checkedID, name string) {
	if id.dropped {
		ad.totals.counters.Displaced++
		return
	}
	ad.totals.counters.Duplicates++
	if a := ad.byName[name]; a != nil {
		a.traffic.Duplicates++
		a.lastDuplicate = ad.cluster.second()
	}
}

// loop is a message at its latest delivery, once it has had loopingAttempts. It is not stored.
type loop struct {
	subscription, seq  uint64
	attempts, failures uint32
	timed, excused     bool // as in delivery
}

// noteLoop remembers that s delivers a message once more.
func (ad *addressTable) noteLoop(s *subscription, seq uint64, d *delivery) {
	s.address.lastLoop = loopOf(s, seq, d)
}

func loopOf(s *subscription, seq uint64, d *delivery) *loop {
	return &loop{
		subscription: s.id, seq: seq, attempts: d.attempt, failures: d.failures, timed: d.timed, excused: d.excused,
	}
}

// dropRun has the times of the first and the last message that have expired since a subscription last consumed one.
// They are results of clusterState.second, or 0, and are not stored.
type dropRun struct{ first, last uint32 }

// noteExpired remembers that s has dropped an expired message.
func (ad *addressTable) noteExpired(s *subscription) {
	ad.countedIn(s.address).traffic.Expired++
	ad.noteLost(s)
	s.drops.last = ad.cluster.second()
	if s.drops.first == 0 {
		s.drops.first = s.drops.last
	}
}
