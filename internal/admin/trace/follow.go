package trace

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// maxHeadBytes limits the memory of a result, because senders choose the size of their properties.
const maxHeadBytes = 2 << 20

type location struct {
	incarnation command.Incarnation
	position    uint64
}

// transaction is a commit that the search follows.
type transaction struct {
	// earlier is true if it led to a match, and later if it came of one.
	earlier, later bool
	// consumed and sent count the steps that were taken for its sake.
	consumed, sent int
}

// examine adds a message to the result if it has the ID, or if a transaction or a cause that is followed leads to it.
func (s *search) examine(x *state.Searchable, position uint64, head, note []byte) {
	sentBy, commit := forward.Commits(note)
	sender, consumer := s.transactions[sentBy], s.transactions[commit]
	match := s.ID.match(head)
	at := location{x.Incarnation, position}
	linked := s.causes.counterOf(head, x.Name)
	unrelated := match == "" && sender == nil && consumer == nil && linked == nil
	if unrelated || s.taken[at] {
		return
	}
	record := forward.DecodeRecord(note)
	if x.IsHistory && !x.Records.Allows(&record) {
		return
	}
	full := len(s.taken) == s.MaxSteps || s.headBytes >= maxHeadBytes
	if full || (match == "" && !s.takeShare(sender, consumer, linked)) {
		s.result.Truncated = true
		s.result.MoreMatches = s.result.MoreMatches || match != ""
		return
	}
	s.taken[at] = true
	s.headBytes += len(head)
	step := &Step{Address: x.Name, Incarnation: x.Incarnation, Head: bytes.Clone(head), Record: record, Match: match}
	step.position, step.asCause = position, causeFor(head, x.Name)
	step.cause, _ = causeIn(head)
	s.result.Steps = append(s.result.Steps, step)
}

// takeShare counts a message against one of its transactions or its link through an outbox, so that one large batch
// cannot fill the result. It returns false if none has room. Each may be nil.
func (s *search) takeShare(sender, consumer *transaction, linked *int) bool {
	switch share := max(1, s.MaxSteps/10); {
	case sender != nil && sender.sent < share:
		sender.sent++
	case consumer != nil && consumer.consumed < share:
		consumer.consumed++
	case linked != nil && *linked < share:
		*linked++
	default:
		return false
	}
	return true
}

// follow extends the chain backwards and forwards from the matches, and lists the new commits in s.fresh. It never
// turns round, because batches would then connect every message with every other.
func (s *search) follow() {
	s.fresh = s.fresh[:0]
	clear(s.causes.freshSums)
	clear(s.causes.freshAddresses)
	for changed := true; changed; {
		changed = false
		for _, x := range s.result.Steps {
			sender, consumer := s.transactions[x.Record.SentBy], s.transactions[x.Record.Commit]
			ledToMatch := (consumer != nil && consumer.earlier) || s.causes.named[x.asCause] != nil
			if !x.Earlier && (x.Match != "" || ledToMatch) {
				x.Earlier, changed = true, true
				s.transaction(x.Record.SentBy).earlier = true
				s.causes.followBackwards(x.cause)
			}
			cameOfMatch := (sender != nil && sender.later) || s.causes.sent[x.cause] != nil
			if !x.Later && (x.Match != "" || cameOfMatch) {
				x.Later, changed = true, true
				s.causes.followForwards(x.asCause)
				if x.Record.Sent > 0 { // otherwise the rest of its batch is no part of the story
					s.transaction(x.Record.Commit).later = true
				}
			}
		}
	}
	slices.Sort(s.fresh)
}

// transaction returns the entry of a commit, which is followed from now on. The entry for 0 is thrown away.
func (s *search) transaction(commit uint64) *transaction {
	if t := s.transactions[commit]; t != nil {
		return t
	}
	t := new(transaction)
	if commit != 0 {
		s.transactions[commit] = t
		s.fresh = append(s.fresh, commit)
	}
	return t
}
