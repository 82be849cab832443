package trace

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// Presenter puts stored values into the form that the admin API gives them.
type Presenter interface {
	// Summarize describes the stored message of a step. It may wait.
	Summarize(x *Step) (apivalue.MessageSummary, error)
	// ShowXID returns the printable name of a prepared transaction.
	ShowXID(xid string) string
}

// NewChain arranges what a search has found for who, the Reader of its query. An error is that of the presenter.
func NewChain(found *Result, who state.Reader, p Presenter) (*Chain, error) {
	var nodes []*chainNode
	for _, x := range found.Steps {
		summary, err := p.Summarize(x)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, &chainNode{ChainStep: describeStep(x, summary, who), found: x, first: x.Origin()})
	}
	chain := describeCoverage(found, who, p)
	if !found.IsList {
		chain.Steps = arrangeChain(nodes, chain)
		return chain, nil
	}
	for _, n := range nodes {
		chain.Steps = append(chain.Steps, n.ChainStep)
	}
	return chain, nil
}

// StoredIn names the address that has the message now, which is a history if the message has left.
func (x *Step) StoredIn() string {
	if x.Record.Reason != 0 {
		return command.HistoryName(x.Address)
	}
	return x.Address
}

// OnHold is the state of a step whose message has failed, and waits for an operator.
const OnHold = "on-hold"

// describeStep fills in the fields of a step that do not depend on the others.
func describeStep(x *Step, summary apivalue.MessageSummary, who state.Reader) ChainStep {
	at, record := &x.Located, &x.Record
	step := ChainStep{
		Message: summary, State: summary.State(), Match: x.Match, Passage: x.Passage,
		Left: apivalue.Time(record.Time), To: record.To, Replay: x.Origin().Replay, Prepared: at.Prepared,
		User: record.User, Client: record.Client, Transaction: record.Transaction, Attempts: record.Attempts,
		SentBy: decimal(record.SentBy), Commit: decimal(record.Commit), Sent: record.Sent, ClientName: record.ClientName,
		Stored: MessageLocation{x.StoredIn(), decimal(uint64(at.ListedIn)), decimal(at.ListedAs)},
	}
	step.RoutedFrom = x.routedFrom()
	if at.Delayed {
		step.Due = apivalue.Time(min(at.Due, command.MaxWall-1)) // a sender can name a year that JSON cannot hold
	}
	if at.OnHold {
		step.State = OnHold
	}
	if record.Reason != 0 {
		step.State = record.Reason.String()
		step.Message.Position, step.Message.Arrived = decimal(record.Position), apivalue.Time(record.Arrived)
	}
	if record.Subscription != "" {
		step.Subscriptions = []string{record.Subscription}
	} else if who.Permit.Allows(command.PermView, x.Address) {
		step.Subscriptions, step.Subscribers = at.Subscriptions, at.Subscribers
	}
	return step
}

// decimal returns "" for 0. JavaScript would round these numbers if they were not strings.
func decimal(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

// describeCoverage returns a chain without steps, which tells where the search could look.
func describeCoverage(found *Result, who state.Reader, p Presenter) *Chain {
	chain := &Chain{
		Truncated: found.Truncated, MoreMatches: found.MoreMatches, Inconclusive: found.Inconclusive,
		Searched: found.Searched, Hidden: found.Hidden, SkippedBodies: found.SkippedBodies, Steps: []ChainStep{},
		HistoryOff: []string{}, Reach: []HistoryReach{}, NotSearched: []SkippedQueue{},
	}
	for _, h := range found.Histories {
		if h.Retention != 0 {
			chain.Reach = append(chain.Reach, HistoryReach{h.Name, apivalue.Time(max(h.Oldest, h.CompleteSince))})
			if h.Restored > max(h.Oldest, h.CompleteSince) {
				chain.Restored = apivalue.Time(h.Restored)
			}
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
		if who.Permit.Allows(command.PermView, command.ClusterAddress) {
			shown.XID = p.ShowXID(send.XID)
		}
		chain.Prepared = append(chain.Prepared, shown)
	}
	for _, name := range found.Denied {
		why := fmt.Sprintf("user %s lacks the browse permission on %q", who.User, name)
		if who.Permit.Allows(command.PermBrowse, name) {
			why = fmt.Sprintf("%q is temporary, and user %s lacks the manage permission on %q",
				name, who.User, command.ClusterAddress)
		}
		chain.NotSearched = append(chain.NotSearched, SkippedQueue{name, why})
	}
	return chain
}
