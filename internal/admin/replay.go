package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// ReplayRequest asks for copies of the messages in a history. A repeated request continues its replay.
type ReplayRequest struct {
	// Name identifies the replay among those of its queue or topic. Without a name, the request itself does. It is then
	// refused if it is complete, or selects messages that another replay sends to the same destination.
	Name string `json:"name,omitempty"`
	// Resume continues the replay with that Name, whatever it selects.
	Resume bool `json:"resume,omitempty"`
	// Subscription or SubscriptionID names the subscription of a topic that the messages have left.
	Subscription   string `json:"subscription,omitempty"`
	SubscriptionID string `json:"subscription_id,omitempty"`
	// The messages left at or after Since and before Until. Each is a time in RFC 3339, or an age such as 1h.
	Since string `json:"since,omitempty"`
	Until string `json:"until,omitempty"`
	// Typed has the times as a person wrote them. It identifies the request instead of Since and Until, because a time
	// of day means another moment on the next day or in another zone.
	Typed    string `json:"typed,omitempty"`
	Selector string `json:"selector,omitempty"`
	// Reasons says why the messages left. The default is consumed.
	Reasons []string `json:"reasons,omitempty"`
	// To is a queue, or topic::name. ToID names a subscription of the topic To instead. The default is the source.
	To   string `json:"to,omitempty"`
	ToID string `json:"to_id,omitempty"`
	// NewWork changes the IDs of the copies, so that inboxes handle them again.
	NewWork bool `json:"new_work,omitempty"`
	// SameWork keeps their IDs. A replay of consumed messages needs one of the two, unless it is a dry run or resumed.
	SameWork bool `json:"same_work,omitempty"`
	DryRun   bool `json:"dry_run,omitempty"`
	// Partial allows a new replay although the history is not complete from Since on.
	Partial bool `json:"partial,omitempty"`
	// WaitMillis is how long to wait whenever the destination is full.
	WaitMillis uint32 `json:"wait_ms,omitempty"`
	// AsOf is that of an earlier response to this request, such as its dry run. The same messages are then selected.
	AsOf string `json:"as_of,omitempty"`
	// UTCOffsetSeconds is the zone of the times in notes and warnings, east of UTC.
	UTCOffsetSeconds int32 `json:"utc_offset_s,omitempty"`
}

// The states of a Replay. A dry run ends with ReplayPlanned, unless the replay has begun before.
const (
	ReplayCounting   = "counting"
	ReplayPlanned    = "planned"
	ReplayUnfinished = "unfinished"
	ReplayComplete   = "complete"
)

// Replay describes a replay.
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

// ReplayReport is one line of the response to a ReplayRequest.
type ReplayReport struct {
	Replay
	// AsOf is for ReplayRequest.AsOf.
	AsOf string `json:"as_of"`
	// Existed reports that an earlier request began the replay. SentBefore is what it had sent before this request.
	Existed    bool   `json:"existed"`
	SentBefore uint64 `json:"sent_before"`
	// HistorySince is set for a new replay whose history is complete only from that time on, which is after Since.
	HistorySince time.Time `json:"history_since,omitzero"`
	// OtherReasons counts, by reason, the messages that a new replay leaves out only because of why they left.
	OtherReasons map[string]uint64 `json:"other_reasons,omitempty"`
	// Repeats counts the selected records that belong to another replay with this destination.
	Repeats uint64 `json:"repeats,omitempty"`
	// Full says why the replay waits for its destination.
	Full string `json:"full,omitempty"`
	// Notes and Warnings are sentences for the operator, in the last line of a dry run.
	Notes    []string `json:"notes,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Last marks the last line, which has a Problem if the request has failed.
	Last    bool     `json:"last,omitempty"`
	Problem *Problem `json:"problem,omitempty"`
}

func replayOperations() []operation {
	return []operation{
		op("listReplays", "GET /api/v1/queues/{name}/replays", "List the replays from a history; also needs browse",
			named(command.PermManage), (*api).listReplays, nil, listOf{"replays", Replay{}}, ""),
		op("replayMessages", "POST /api/v1/queues/{name}/replays",
			"Begin or continue a replay from history, with lines of progress; also needs browse, and send on the destination",
			named(command.PermManage), (*api).replay, ReplayRequest{}, linesOf{ReplayReport{}}, ""),
	}
}

func showReplay(r *state.ReplayInfo) Replay {
	shown := Replay{
		Name: r.Name, State: ReplayUnfinished, SubscriptionID: hexUnlessZero(r.Subscription), Since: timeOf(r.Since),
		Until: timeOf(min(cmp.Or(r.Until, r.AsOf), r.AsOf)), To: r.To, ToID: hexUnlessZero(r.ToSubscription),
		NewWork: r.NewWork, User: r.By, Began: timeOf(r.Began), Total: r.Total, Sent: r.Sent, Skipped: r.Skipped,
		Reasons: reasonNames(r.Reasons),
	}
	if r.Filter != "" {
		shown.Selector, _ = selector.Text([]byte(r.Filter)) // a node has encoded it
	}
	if r.Complete {
		shown.State = ReplayComplete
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

func (a *api) listReplays(w http.ResponseWriter, r *http.Request) {
	source := r.PathValue("name")
	if !a.require(w, r, command.PermBrowse, source) { // a selector may reveal message contents
		return
	}
	if all, ok := read(a, w, r, func(v *state.View) []state.ReplayInfo { return v.Replays(source) }); ok {
		writePage(w, r, "replays", "began", showAll(all, showReplay))
	}
}

// Replay makes one request for a replay from the history of source, and calls progress for each line of the response.
// It returns the latest line, also with an error. After any error it is safe to repeat the request.
func (c Client) Replay(
	ctx context.Context, source string, request ReplayRequest, progress func(ReplayReport),
) (latest ReplayReport, err error) {
	resp, err := c.Open(ctx, http.MethodPost, Path("queues", source, "replays"), request)
	if err != nil {
		return latest, err
	}
	defer func() { _ = resp.Body.Close() }() // it is only read
	for lines := json.NewDecoder(resp.Body); !latest.Last && err == nil; {
		var line ReplayReport
		if err = lines.Decode(&line); err == nil {
			latest = line
			progress(line)
		}
	}
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("reading the progress of the replay: %w", io.ErrUnexpectedEOF)
	}
	if p := latest.Problem; p != nil {
		err = &StatusError{Code: p.Status, Text: p.Detail}
	}
	if err != nil && c.Failover != nil {
		c.Failover.setCurrent(nil)
	}
	return latest, err
}
