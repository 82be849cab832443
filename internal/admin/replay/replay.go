// Package replay sends copies of the messages in a history to a queue or subscription.
//
// The state stores what a replay selects and the last message that it has sent. Run finds or plans the replay that a
// request means (plan.go), sorts its records into the order of their queue (order.go), and proposes them in steps
// (run.go). So a repeated request continues on any node, and sends no message twice.
//
// Package admin calls it. It must not know about HTTP or credentials.
package replay

import (
	"cmp"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// The states of a Replay. A dry run ends with Planned, unless the replay has begun before.
const (
	Counting   = "counting"
	Planned    = "planned"
	Unfinished = "unfinished"
	Complete   = "complete"
)

// Replay describes a replay. The type's name is part of the OpenAPI document.
type Replay struct {
	Name           string    `json:"name"`
	State          string    `json:"state"`
	SubscriptionID string    `json:"subscription_id,omitempty"`
	Since          time.Time `json:"since,omitzero"`
	Until          time.Time `json:"until"`
	Selector       string    `json:"selector,omitempty"`
	Reasons        []string  `json:"reasons"`
	To             string    `json:"to"`
	ToID           string    `json:"to_id,omitempty"`
	NewWork        bool      `json:"new_work"`
	User           string    `json:"user"`
	Began          time.Time `json:"began"`
	// Total is how many messages it selected at its beginning, and Sent counts the copies of all its runs. Skipped counts
	// the messages that the destination's selector rejected, or for whose last value it had a newer message. Missing
	// counts those that the history lost before their turn, once the replay is complete.
	Total   uint64 `json:"total"`
	Sent    uint64 `json:"sent"`
	Skipped uint64 `json:"skipped"`
	Missing uint64 `json:"missing"`
}

// Report tells the progress or the result of a Request.
type Report struct {
	Replay
	// AsOf is for Request.AsOf.
	AsOf string `json:"as_of"`
	// Existed reports that an earlier request began the replay. SentBefore is what it had sent before this request.
	Existed    bool   `json:"existed"`
	SentBefore uint64 `json:"sent_before"`
	// HistorySince is set for a new replay whose history is complete only from that time on, which is after Since.
	HistorySince time.Time `json:"history_since,omitzero"`
	// Restored is set for a new replay if the cluster was restored after Since. The history then lacks what left
	// between the backup and that time.
	Restored time.Time `json:"restored,omitzero"`
	// Grouped reports that a new replay selects a message that has a group.
	Grouped bool `json:"grouped,omitempty"`
	// OtherReasons counts, by reason, the messages that a new replay leaves out only because of why they left.
	OtherReasons map[string]uint64 `json:"other_reasons,omitempty"`
	// Repeats counts the selected records that belong to another replay with this destination.
	Repeats uint64 `json:"repeats,omitempty"`
	// Full says why the replay waits for its destination.
	Full string `json:"full,omitempty"`
	// Notes and Warnings are sentences for the operator, in the last report of a dry run.
	Notes    []string `json:"notes,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Show describes a stored replay.
func Show(r *state.ReplayInfo) Replay {
	shown := Replay{
		Name: r.Name, State: Unfinished, SubscriptionID: hexUnlessZero(r.Subscription), Since: apivalue.Time(r.Since),
		Until: apivalue.Time(min(cmp.Or(r.Until, r.AsOf), r.AsOf)), To: r.To, ToID: hexUnlessZero(r.ToSubscription),
		NewWork: r.NewWork, User: r.By, Began: apivalue.Time(r.Began), Total: r.Total, Sent: r.Sent, Skipped: r.Skipped,
		Reasons: reasonNames(r.Reasons),
	}
	if r.Filter != "" {
		shown.Selector, _ = selector.Text([]byte(r.Filter)) // a node has encoded it
	}
	if r.Complete {
		shown.State = Complete
		shown.Missing = r.Total - min(r.Total, r.Sent+r.Skipped)
	}
	return shown
}

func hexUnlessZero(id uint64) string {
	if id == 0 {
		return ""
	}
	return strconv.FormatUint(id, 16)
}
