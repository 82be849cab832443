package state

import (
	"cmp"
	"errors"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// ErrRecordsDenied means that a replay's times and reasons include records that its reader may not see.
var ErrRecordsDenied = errors.New("some of these records are of a deleted queue or topic, and older than your " +
	"permissions on its name; choose a later --since, or ask a user who manages the cluster")

// ReplaySelection is a replay with its selector decoded, ready for View.ReplayCandidates.
type ReplaySelection struct {
	ReplayInfo
	// Reader is the user who runs it. nil may read all records.
	Reader *Reader
	match  *selector.Selector // nil matches all messages
}

// NewReplaySelection decodes a replay's selector. It returns an error if this version cannot read the encoding.
func NewReplaySelection(r ReplayInfo) (s ReplaySelection, err error) {
	s.ReplayInfo = r
	if r.Filter != "" {
		s.match, err = selector.Decode([]byte(r.Filter))
	}
	return s, err
}

func (s *ReplaySelection) spans(record *forward.Record) bool {
	return record.Time >= s.Since && (s.Until == 0 || record.Time < s.Until)
}

// mayInclude compares a record's reason, and its subscription if the replay's is known yet.
func (s *ReplaySelection) mayInclude(record *forward.Record) bool {
	return s.Reasons&(1<<record.Reason) != 0 &&
		(s.Subscription == 0 || s.Subscription == record.SubscriptionID || record.Scheduled)
}

// ReplayCandidate is a record that meets a replay's times and selector. Its reason and subscription may be any.
type ReplayCandidate struct {
	// Position is its position in the history.
	Position uint64
	Origin   MessageOrigin
	// IsCopy is set for a replayed copy. Work is the ID of the replay that gave it its IDs, or 0.
	IsCopy bool
	Work   uint64

	Reason             forward.Reason
	SubscriptionID     uint64
	Subscription       string
	Scheduled, Grouped bool
	// Earlier is one of the other replays that selects or has sent this record, or nil.
	Earlier *ReplaySelection
}

// ReplayCandidates examines the records of a replay's history from the position from, and before to. It stops after a
// fixed amount of work, and next is where to continue. An error is ErrRecordsDenied, or one of the disk.
func (v *View) ReplayCandidates(
	s *ReplaySelection, others []ReplaySelection, from, to uint64,
) (found []ReplayCandidate, next uint64, err error) {
	defer func() { err = cmp.Or(v.store.disk.failed, err) }()
	h := v.operator.historyOfReplay(&s.Replay)
	if h == nil || v.store.disk.failed != nil {
		return nil, to, nil
	}
	defer catchPageFault(&v.store.disk.failed)
	steps, access := 0, v.RecordAccess(s.Reader, s.Source)
	matches := func(s *ReplaySelection, mi uint32) bool {
		if s.match == nil {
			return true
		}
		fits := v.store.matches(s.match, mi, 0)
		steps += matchSteps + len(v.entry.headBuf)/headPerStep
		return fits
	}
	for next = max(from, h.history.first); next < to && steps < browseSteps; next++ {
		steps += matchSteps
		if !v.store.exists(h, next) {
			continue
		}
		head, note := v.store.peek(h, next)
		steps += len(head) / recordedPerStep // nothing is paged out before the call ends
		record := forward.DecodeRecord(note)
		if !s.spans(&record) {
			continue
		}
		if !access.Allows(&record) { // before the selector, whose result would tell something of the message
			if s.mayInclude(&record) {
				return nil, next, ErrRecordsDenied
			}
			continue
		}
		steps += matchSteps
		grouped := len(new(msgcodec.SplitHead(head)).GroupID()) > 0
		mi := v.pager.find(h, next)
		if !matches(s, mi) {
			continue
		}
		mark := markOf(v.store.overlays[mi])
		c := ReplayCandidate{
			Position: next, Origin: originOf(s.Source, &record, v.store.overlays[mi]), IsCopy: mark != nil,
			Work: markNumber(mark, markWork), Reason: record.Reason, SubscriptionID: record.SubscriptionID,
			Subscription: record.Subscription, Scheduled: record.Scheduled, Grouped: grouped,
		}
		madeBy := markNumber(mark, markReplay)
		steps += len(others)
		for i := range others {
			o := &others[i]
			inRange := o.History == s.History && c.IsIn(&o.Replay) && o.spans(&record)
			if o.ID == madeBy || (inRange && matches(o, mi)) {
				c.Earlier = o
				break
			}
		}
		found = append(found, c)
	}
	return found, next, nil
}

// IsIn reports whether a replay selects the candidate's position, reason and subscription.
func (c *ReplayCandidate) IsIn(r *command.Replay) bool {
	return c.Position < r.End && r.Reasons&(1<<c.Reason) != 0 && c.WasFor(r.Subscription)
}

// WasFor reports whether the message was meant for a subscription, or with 0 for a queue. One that its topic had yet
// to publish was meant for all.
func (c *ReplayCandidate) WasFor(subscription uint64) bool {
	return c.SubscriptionID == subscription || c.Scheduled
}

// IsEmptying reports whether a purge or a deletion has yet to write some records into the history of an address.
func (v *View) IsEmptying(name string) bool {
	a := v.addresses.byName[name]
	purgesTopic := a != nil && slices.ContainsFunc(a.subs, (*subscription).discarding)
	return purgesTopic ||
		slices.ContainsFunc(v.subscriptions.cleanups, func(s *subscription) bool { return s.address.name == name })
}
