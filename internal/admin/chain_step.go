package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// describeStep fills in the fields of a step that do not depend on the others.
func (a *api) describeStep(r *http.Request, x *trace.Step) (ChainStep, error) {
	at, record := &x.Located, &x.Record
	step := ChainStep{
		Match: x.Match, Left: timeOf(record.Time), To: record.To, Replay: x.Origin().Replay, Prepared: at.Prepared,
		User: record.User, Client: record.Client, Transaction: record.Transaction, Attempts: record.Attempts,
		SentBy: decimal(record.SentBy), Commit: decimal(record.Commit), Sent: record.Sent,
		Stored: MessageLocation{x.Address, decimal(uint64(at.ListedIn)), decimal(at.ListedAs)},
	}
	m := Message{
		Position: at.ListedAs, Count: at.Count, Held: at.Held, Delayed: at.Delayed, Overlay: at.Overlay,
		Arrived: timeOf(at.Arrived), size: at.Size, storedAs: at.Position,
	}
	err := a.withMessage(r.Context(), uint64(x.Incarnation), &m, func() error {
		step.Message = a.Codec.Summarize(x.Address, &m)
		return nil
	})
	if errors.Is(err, command.ErrNoMessage) { // it has left since the search ended, which found it with this head
		m.Encoded = x.Head
		step.Message = a.Codec.Summarize(x.Address, &m)
		step.Message.Bytes = int(at.Size)
	} else if err != nil {
		return step, err
	}
	step.State = step.Message.State()
	if at.Delayed {
		step.Due = timeOf(min(at.Due, command.MaxWall-1)) // a sender can name a year that JSON cannot hold
	}
	if record.Reason != 0 {
		step.State = record.Reason.String()
		step.Stored.Queue = command.HistoryName(x.Address)
		step.Message.Position, step.Message.Arrived = decimal(record.Position), timeOf(record.Arrived)
	}
	if record.Subscription != "" {
		step.Subscriptions = []string{record.Subscription}
	} else if callerOf(r).canView(x.Address) {
		step.Subscriptions, step.Subscribers = at.Subscriptions, at.Subscribers
	}
	return step, nil
}

// State returns the ChainStep.State of a message that is still in its queue.
func (m *MessageSummary) State() string {
	switch {
	case m.Held:
		return "held"
	case m.Delayed:
		return "delayed"
	}
	return "waiting"
}

// decimal returns "" for 0. JavaScript would round these numbers if they were not strings.
func decimal(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

// describeCoverage returns a chain without steps, which tells where the search could look.
func describeCoverage(found *trace.Result, who caller) *Chain {
	chain := &Chain{
		Truncated: found.Truncated, MoreMatches: found.MoreMatches, Inconclusive: found.Inconclusive,
		Searched: found.Searched, Hidden: found.Hidden,
		HistoryOff: []string{}, Reach: []HistoryReach{}, NotSearched: []SkippedQueue{},
	}
	for _, h := range found.Histories {
		if h.Retention != 0 {
			chain.Reach = append(chain.Reach, HistoryReach{h.Name, timeOf(max(h.Oldest, h.CompleteSince))})
		} else if !command.IsTemporary(h.Name) {
			chain.HistoryOff = append(chain.HistoryOff, h.Name)
		}
	}
	rank := map[string]int{}
	for _, x := range found.Steps {
		rank[x.Address] = -1
	}
	slices.SortStableFunc(chain.HistoryOff, func(a, b string) int { return rank[a] - rank[b] })
	slices.SortStableFunc(chain.Reach, func(a, b HistoryReach) int {
		shorter := b.Since.Compare(a.Since)
		if a.Since.IsZero() || b.Since.IsZero() {
			shorter = -shorter
		}
		return cmp.Or(rank[a.Queue]-rank[b.Queue], shorter)
	})
	for _, send := range found.Prepared {
		shown := PreparedSend{Queue: send.Address}
		if who.canView(toCluster) {
			shown.XID = ShowXID(send.XID)
		}
		chain.Prepared = append(chain.Prepared, shown)
	}
	for _, name := range found.Denied {
		why := fmt.Sprintf("user %s lacks the browse permission on %q", who.name, name)
		if who.permit.Allows(command.PermBrowse, name) {
			why = fmt.Sprintf("%q is temporary, and user %s lacks the manage permission on %q", name, who.name, toCluster)
		}
		chain.NotSearched = append(chain.NotSearched, SkippedQueue{name, why})
	}
	return chain
}
