// Package trace finds the messages that have an ID, and those that transactions and outboxes link to them, or the
// messages that contain a text. It searches one node's replica: queues, topics and their histories.
//
// There is no index, because every send would pay for it. A search reads the head of each stored message once, and
// notes the range of commits in each block of messages. To follow a transaction, it reads only the blocks whose range
// includes that commit. A block also notes the causes that its messages name.
//
// The broker goes on meanwhile. A message only ever moves to a new position at the end of an address, so the search
// reads those ends again, in rounds, until a round finds nothing new and no message can have escaped it.
//
// NewChain arranges the result as trees, and explains where they break off.
//
// Package admin calls both. This package must not know about HTTP, and it changes nothing.
package trace

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Replica is a node's copy of the state.
type Replica interface {
	// ReadStale runs fn between two entries. If it returns an error, fn may still run.
	ReadStale(ctx context.Context, fn func(*state.View)) error
	// Heads returns a new reader of the stored messages' heads.
	Heads() *state.HeadReader
}

// Query describes a search.
type Query struct {
	// Exactly one of ID and Text is set. A search for text follows no transactions, and keeps the newest matches.
	ID   *ID
	Text *Text
	// In selects the addresses to search by name.
	In *regexp.Regexp
	// Reader is the caller. A message that it may not read is neither returned nor followed.
	Reader state.Reader
	// MaxSteps limits the result. A tenth of it limits what one transaction consumed, and what it sent.
	MaxSteps int
	// Pace is called after about every thousand messages, with the number read so far and the expected total. It may
	// wait, and its error ends the search.
	Pace func(searched, total uint64) error
	// Wait is called while a purge or deletion has yet to record a message of the result. Its error ends the search.
	Wait func() error
}

// Step is the stay of one message in one address.
type Step struct {
	// Address is the queue or topic. Incarnation and Located belong to its history if the message has left.
	Address     string
	Incarnation command.Incarnation
	Located     state.Located
	// Head holds the sections before the body.
	Head []byte
	// Record has no Reason while the message waits.
	Record forward.Record
	// Match names the field that has the ID, and is empty if none has.
	Match string
	// Passage is the text around the match, in a search for text.
	Passage string
	// Earlier is true if the message led to a match, and Later if it came of one. Both are true for a match. If neither
	// is, it only shares a transaction with such a message, and its other transaction was not followed.
	Earlier, Later bool

	position uint64
	arrived  int64 // set in a search for text
	// cause is the one that it names, or empty. Others name it by asCause.
	cause, asCause cause
}

// Result is what a search has found.
type Result struct {
	Steps []*Step
	// Histories describes the history of each address that was searched, sorted by name.
	Histories []state.HistoryInfo
	// Denied has the sorted names of the addresses with messages that the caller may view but not read.
	Denied []string
	// Hidden has the sorted names of the addresses with records that the caller may not read, whatever their IDs.
	Hidden []string
	// Prepared has the sends with the ID that are in prepared transactions, without their Head.
	Prepared []state.PreparedSend
	// Searched counts the messages that were read, and SkippedBodies those whose bodies a search for text could not.
	Searched, SkippedBodies uint64
	// IsList is true for a search for text, whose Steps are sorted with the newest first.
	IsList bool
	// Truncated is true if messages were left out because of Query.MaxSteps or their size, and MoreMatches if
	// some of those have the ID.
	Truncated, MoreMatches bool
	// Inconclusive is true if the search gave up on messages that kept moving.
	Inconclusive bool
}

// maxFruitless limits the rounds that find nothing new, but that a message may have escaped.
const maxFruitless = 30

// search is the state of one call of Search.
type search struct {
	Query
	replica Replica
	heads   *state.HeadReader
	result  Result
	body    []byte // the buffer for whole messages

	total     uint64
	unpaced   int // messages and addresses since the last call of Pace
	scans     map[scanKey]*scan
	histories map[string]state.HistoryInfo
	denied    map[string]bool
	hidden    map[string]bool
	// forwards is state.View.Forwards at the latest look. mayMiss is set if this round may have looked for a message
	// where it no longer was.
	forwards uint64
	mayMiss  bool

	taken        map[location]bool
	headBytes    int                     // the size of the heads of those that were taken
	transactions map[uint64]*transaction // those that are followed, by commit
	fresh        []uint64                // the sorted commits that this round follows for the first time
	causes       *causes
}

// Search runs a query. Its errors are those of the replica, Query.Pace and Query.Wait.
func Search(ctx context.Context, replica Replica, q Query) (Result, error) {
	s := &search{
		Query: q, replica: replica, heads: replica.Heads(), scans: map[scanKey]*scan{},
		histories: map[string]state.HistoryInfo{}, denied: map[string]bool{}, hidden: map[string]bool{},
		taken: map[location]bool{}, transactions: map[uint64]*transaction{}, causes: newCauses(),
	}
	s.result.IsList = q.Text != nil
	// These come first, so that one which is committed meanwhile is found in its queue.
	if err := s.scanPrepared(ctx); err != nil {
		return Result{}, err
	}
	for fruitless := 0; !s.result.Inconclusive; {
		taken, kept := len(s.taken), len(s.result.Steps)
		escaped, err := s.round(ctx)
		if err != nil {
			return Result{}, err
		}
		if !s.result.IsList { // a common text would never stop finding more
			s.follow()
			if len(s.taken) > taken || len(s.result.Steps) < kept {
				continue
			}
		}
		if !escaped {
			break
		}
		fruitless++
		s.result.Inconclusive = fruitless == maxFruitless
	}
	s.result.Denied = slices.Sorted(maps.Keys(s.denied))
	s.result.Hidden = slices.Sorted(maps.Keys(s.hidden))
	s.result.Histories = slices.SortedFunc(maps.Values(s.histories),
		func(a, b state.HistoryInfo) int { return cmp.Compare(a.Name, b.Name) })
	return s.result, nil
}

// round reads the histories last. A message that leaves its queue before it is read or located there is then
// found in that queue's history. escaped is true if one may have gone on to another address unseen.
func (s *search) round(ctx context.Context) (escaped bool, err error) {
	s.mayMiss = len(s.fresh)+len(s.causes.freshSums)+len(s.causes.freshAddresses) > 0
	var before uint64
	if err := s.replica.ReadStale(ctx, func(v *state.View) { before = v.Forwards() }); err != nil {
		return false, err
	}
	if err := s.scanAll(ctx, false); err != nil {
		return false, err
	}
	missed := s.mayMiss
	if err := s.locate(ctx, false); err != nil {
		return false, err
	}
	if err := s.scanAll(ctx, true); err != nil {
		return false, err
	}
	escaped = missed && s.forwards != before
	if s.result.IsList { // no further round need follow
		err = s.locate(ctx, true)
	}
	return escaped, err
}

// locate describes the new steps and the waiting messages as they are now, and drops those that are gone. With
// onlyNew, it leaves alone what it has described before.
func (s *search) locate(ctx context.Context, onlyNew bool) error {
	const perView = 8 // each may be read from disk
	due := slices.DeleteFunc(slices.Clone(s.result.Steps),
		func(x *Step) bool { return (onlyNew || x.Record.Reason != 0) && x.Located.Size != 0 })
	for batch := range slices.Chunk(due, perView) {
		if err := s.locateSome(ctx, batch); err != nil {
			return err
		}
	}
	s.result.Steps = slices.DeleteFunc(s.result.Steps, func(x *Step) bool {
		gone := x.Located.Position == 0
		if gone && s.result.IsList {
			s.headBytes -= len(x.Head)
		}
		return gone
	})
	return nil
}

// locateSome waits for the messages that are between their queue and its history.
func (s *search) locateSome(ctx context.Context, steps []*Step) error {
	for {
		// After an error nothing reads the steps, so it does not matter if this runs late.
		err := s.replica.ReadStale(ctx, func(v *state.View) {
			for _, x := range steps {
				x.Located, _ = v.Locate(x.Incarnation, x.position)
			}
		})
		if err != nil || !slices.ContainsFunc(steps, func(x *Step) bool { return x.Located.Unrecorded }) {
			return err
		}
		if err := s.Wait(); err != nil {
			return err
		}
	}
}

// searchables lists what the query selects and its caller may read.
func (s *search) searchables(ctx context.Context) (all []state.Searchable, err error) {
	for next, more := 0, true; more; more = next != 0 {
		var page []state.Searchable
		if err := s.replica.ReadStale(ctx, func(v *state.View) {
			s.mayMiss = s.mayMiss || (next != 0 && s.forwards != v.Forwards()) // from a later page to an earlier one
			s.forwards = v.Forwards()
			page, next = v.Searchables(&s.Reader, next)
		}); err != nil {
			return nil, err
		}
		for _, x := range page {
			switch {
			case !s.In.MatchString(x.Name):
			case s.Text != nil && ((x.IsHistory && s.Text.NoHistory) || (!x.IsHistory && s.Text.NoWaiting)):
			case s.mayRead(x.Name):
				all = append(all, x)
				s.histories[x.Name] = x.History
			case x.Messages > 0 && s.Reader.Permit.Allows(command.PermView, x.Name):
				s.denied[x.Name] = true
			}
		}
		if err := s.pace(len(page)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// mayRead applies the rule of the admin API's browser, in which a temporary address is open only to those who could
// read it from a backup.
func (s *search) mayRead(address string) bool {
	permit := s.Reader.Permit
	return permit.Allows(command.PermBrowse, address) &&
		(!command.IsTemporary(address) || permit.Allows(command.PermManage, command.ClusterAddress))
}

// pace counts work, and calls Query.Pace when enough is done.
func (s *search) pace(work int) error {
	if s.unpaced += work; s.unpaced < blockMessages {
		return nil
	}
	s.unpaced = 0
	return s.Pace(s.result.Searched, max(s.total, s.result.Searched))
}
