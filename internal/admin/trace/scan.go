package trace

import (
	"cmp"
	"context"
	"math/bits"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// blockMessages is the number of messages in a full block.
const blockMessages = 1024

type scanKey struct {
	incarnation command.Incarnation
	priority    uint64
}

// scan is the progress through one priority of one address.
type scan struct {
	next   uint64 // the first position that was not read
	blocks []block
}

// block summarizes consecutive messages by the commits that sent and consumed them, and the causes that they name.
type block struct {
	state.Span
	messages       int
	sent, consumed commitRange
	causes         []uint32 // their sums
}

// commitRange includes both of its ends. The zero value is empty.
type commitRange struct{ low, high uint64 }

func (r *commitRange) add(commit uint64) {
	if commit != 0 {
		r.low = min(cmp.Or(r.low, commit), commit)
		r.high = max(r.high, commit)
	}
}

func (r commitRange) includesAny(sorted []uint64) bool {
	at, _ := slices.BinarySearch(sorted, r.low)
	return at < len(sorted) && sorted[at] <= r.high
}

// add summarizes the next message.
func (sc *scan) add(position uint64, head, note []byte) {
	if n := len(sc.blocks); n == 0 || sc.blocks[n-1].messages == blockMessages {
		sc.blocks = append(sc.blocks, block{Span: state.Span{From: position}})
	}
	b := &sc.blocks[len(sc.blocks)-1]
	b.To = position + 1
	b.messages++
	sentBy, commit := forward.Commits(note)
	b.sent.add(sentBy)
	b.consumed.add(commit)
	if c, _ := causeIn(head); c != "" {
		b.causes = append(b.causes, c.sum())
	}
}

// scanPrepared looks for the ID among the sends of prepared transactions.
func (s *search) scanPrepared(ctx context.Context) error {
	for after := (state.PreparedSend{}); ; {
		var page []state.PreparedSend
		if err := s.replica.ReadStale(ctx, func(v *state.View) { page = v.PreparedSends(after) }); err != nil {
			return err
		}
		if len(page) == 0 {
			return nil
		}
		for _, send := range page {
			if !s.In.MatchString(send.Address) || !s.mayRead(send.Address) || s.matchHead(send.Head) == "" {
				continue
			}
			if len(s.result.Prepared) == s.MaxSteps {
				s.result.Truncated = true
				return nil
			}
			send.Head = nil
			s.result.Prepared = append(s.result.Prepared, send)
		}
		after = page[len(page)-1]
		if err := s.pace(len(page)); err != nil {
			return err
		}
	}
}

func (s *search) matchHead(head []byte) string {
	if s.Text != nil {
		return s.Text.match(head)
	}
	return s.ID.match(head)
}

// scanAll scans either the histories or all other addresses, up to their present ends.
func (s *search) scanAll(ctx context.Context, histories bool) error {
	all, err := s.searchables(ctx)
	if err != nil {
		return err
	}
	s.total = 0
	for _, x := range all {
		s.total += x.Messages
	}
	for _, x := range all {
		if x.IsHistory != histories {
			continue
		}
		for _, span := range x.Spans {
			if err := s.scanSpan(ctx, &x, span); err != nil {
				return err
			}
		}
	}
	return nil
}

// scanSpan reads the blocks that may have a fresh commit or cause, and then the messages that it has not read before.
func (s *search) scanSpan(ctx context.Context, x *state.Searchable, span state.Span) error {
	key := scanKey{x.Incarnation, span.Priority()}
	sc := s.scans[key]
	if sc == nil {
		sc = new(scan)
		s.scans[key] = sc
	}
	examine := func(position uint64, head, note []byte) error {
		if s.Text != nil {
			return s.examineText(x, position, head, note)
		}
		s.examine(x, position, head, note)
		return nil
	}
	for _, b := range sc.blocks {
		if b.sent.includesAny(s.fresh) || b.consumed.includesAny(s.fresh) || s.causes.mayBeIn(&b, x.Name) {
			if err := s.read(ctx, x.Incarnation, b.Span, examine); err != nil {
				return err
			}
		}
	}
	span.From = max(span.From, sc.next)
	sc.next = span.To
	unread := span.To - span.From
	err := s.read(ctx, x.Incarnation, span, func(position uint64, head, note []byte) error {
		unread--
		s.result.Searched++
		sc.add(position, head, note)
		if x.IsHistory && !s.hidden[x.Name] && !x.Records.Allows(new(forward.DecodeRecord(note))) {
			s.hidden[x.Name] = true
		}
		return examine(position, head, note)
	})
	s.mayMiss = s.mayMiss || unread > 0
	return err
}

// visitor gets the results of state.HeadReader.Read.
type visitor func(position uint64, head, note []byte) error

// read visits the messages of a span in order.
func (s *search) read(ctx context.Context, inc command.Incarnation, span state.Span, visit visitor) error {
	// To try a few positions costs less than to wait for the view, which matters with thousands of short queues.
	if n := span.To - span.From; n <= 64 {
		return s.readSet(inc, state.PositionSet{First: span.From, Bits: 1<<n - 1}, visit)
	}
	for span.From < span.To {
		var sets []state.PositionSet
		if err := s.replica.ReadStale(ctx, func(v *state.View) { sets, span = v.Positions(inc, span) }); err != nil {
			return err
		}
		for _, set := range sets {
			if err := s.readSet(inc, set, visit); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *search) readSet(inc command.Incarnation, set state.PositionSet, visit visitor) error {
	for rest := set.Bits; rest != 0; rest &= rest - 1 {
		position := set.First + uint64(bits.TrailingZeros64(rest))
		head, note, ok, err := s.heads.Read(inc, position)
		if ok {
			err = visit(position, head, note)
		}
		if err != nil {
			return err
		}
	}
	return s.pace(bits.OnesCount64(set.Bits))
}
