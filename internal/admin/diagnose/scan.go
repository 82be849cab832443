package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// cursor is the place at which a scan continues.
type cursor struct {
	queue              string
	incarnation, after uint64
}

func (c cursor) String() string { return fmt.Sprintf("%d.%d.%x", c.incarnation, c.after, c.queue) }

// scanner reads queues in batches until its time is up.
type scanner struct {
	from    adminapi.Source
	resume  cursor
	until   time.Time
	started bool
	// end is that of the first batch that was read to its end.
	end string
}

func newScanner(from adminapi.Source, scan adminapi.Scan) (*scanner, error) {
	s := &scanner{from: from, until: scan.Until}
	if scan.After == "" {
		return s, nil
	}
	_, err := fmt.Sscanf(scan.After, "%d.%d.%x", &s.resume.incarnation, &s.resume.after, &s.resume.queue)
	if err != nil || s.resume.String() != scan.After {
		return nil, badCursor(scan.After)
	}
	return s, nil
}

func badCursor(text string) error {
	return &adminapi.StatusError{
		Code: http.StatusBadRequest,
		Text: fmt.Sprintf("after %.60q: want the next value of an earlier response to the same request", text),
	}
}

// errEnough ends a scan early.
var errEnough = errors.New("enough messages")

// read calls each for the messages that b selects, until each returns false. If time runs out first, next is
// the cursor at which to continue.
func (s *scanner) read(
	ctx context.Context, b adminapi.Browse, each func(*adminapi.Message) bool,
) (next string, err error) {
	if b.Queue == s.resume.queue {
		b.Incarnation, b.After = s.resume.incarnation, s.resume.after
	}
	for {
		if s.started && !s.until.IsZero() && time.Now().After(s.until) {
			return cursor{b.Queue, b.Incarnation, b.After}.String(), nil
		}
		s.started = true
		slice, err := s.from.Browse(ctx, b, func(m *adminapi.Message) error {
			if !each(m) {
				return errEnough
			}
			return nil
		})
		s.end = cmp.Or(s.end, slice.End)
		if errors.Is(err, errEnough) {
			return "", nil
		}
		if err != nil || !slice.More {
			return "", err
		}
		b.Incarnation, b.After = slice.Incarnation, slice.Next
	}
}

// DeadLetters implements [admin.Diagnoses].
func (Service) DeadLetters(
	ctx context.Context, from adminapi.Source, queue, selector string, limit uint64, scan adminapi.Scan,
) (adminapi.DeadLetters, error) {
	result := adminapi.DeadLetters{Groups: []adminapi.DeadLetterGroup{}}
	s, err := newScanner(from, scan)
	if err != nil {
		return result, err
	}
	if scan.After != "" && s.resume.queue != queue {
		return result, badCursor(scan.After)
	}
	groups, counted := grouper{index: map[adminapi.Death]int{}, all: result.Groups}, uint64(0)
	browse := adminapi.Browse{Queue: queue, Selector: selector, NoBodies: true}
	result.Next, err = s.read(ctx, browse, func(m *adminapi.Message) bool {
		groups.add(LastDeath(Deaths(m)))
		counted++
		return counted != limit
	})
	result.Groups, result.End = groups.all, s.end
	slices.SortStableFunc(result.Groups, func(a, b adminapi.DeadLetterGroup) int {
		return cmp.Or(b.Messages-a.Messages, a.Time.Compare(b.Time))
	})
	result.Advice = retryAdvice(ctx, from, result.Groups)
	return result, err
}

// Trace implements [admin.Diagnoses]. With an error, it also returns what it had found by then.
func (Service) Trace(
	ctx context.Context, from adminapi.Source, id, in string, scan adminapi.Scan,
) (adminapi.Trace, error) {
	result := adminapi.Trace{Messages: []adminapi.MessageSummary{}, NotSearched: []adminapi.SkippedQueue{}}
	s, err := newScanner(from, scan)
	if err != nil {
		return result, err
	}
	f := adminapi.FieldsOf[adminapi.Queue]()
	queues, err := adminapi.QueuesWithMessages().
		With(adminapi.Matches(&f.Name, in), adminapi.SortedBy(adminapi.Key(&f.Name))).All(ctx, from)
	if err != nil {
		return result, err
	}
	selector := "JMSMessageID = '" + strings.ReplaceAll(id, "'", "''") + "'"
	for _, q := range queues {
		if q.Name < s.resume.queue {
			continue
		}
		result.Next, err = s.read(ctx, adminapi.Browse{Queue: q.Name, Selector: selector}, func(m *adminapi.Message) bool {
			result.Messages = append(result.Messages, Summarize(q.Name, m))
			return true
		})
		switch status := adminapi.StatusOf(err); {
		case status == http.StatusForbidden:
			result.NotSearched = append(result.NotSearched, adminapi.SkippedQueue{Queue: q.Name, Error: err.Error()})
		case status == http.StatusNotFound: // a topic, or a queue that was deleted after the listing
		case err != nil || result.Next != "":
			return result, err
		}
	}
	return result, nil
}
