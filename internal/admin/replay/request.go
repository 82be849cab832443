package replay

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Request asks for copies of the messages in a history. A repeated request continues its replay.
type Request struct {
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

// replayable has the reasons that a replay can select. A moved or dead-lettered message went on to another queue.
var replayable = []forward.Reason{
	forward.Consumed, forward.Expired, forward.Dropped, forward.Replaced, forward.Purged, forward.Removed,
	forward.Deleted,
}

func reasonNames(bits uint64) (names []string) {
	for _, reason := range replayable {
		if bits&(1<<reason) != 0 {
			names = append(names, reason.String())
		}
	}
	return names
}

func parseReasons(names []string) (bits uint64, err error) {
	known := reasonNames(^uint64(0))
	for _, name := range names {
		at := slices.Index(known, input.Clean(name))
		if at < 0 {
			return 0, fmt.Errorf("reason %.60q: want one of %s", name, strings.Join(known, ", "))
		}
		bits |= 1 << replayable[at]
	}
	return cmp.Or(bits, 1<<forward.Consumed), nil
}

// asOfForm has the time from which ages count, and the incarnation and the end of the history.
const asOfForm = "%d.%d.%d"

// CheckWork refuses to repeat the work for consumed messages unless the operator has said how. That work sends its
// messages again, and nothing can recognize all of those, so neither choice is a safe default.
func (q *Request) CheckWork() error {
	reasons, err := parseReasons(q.Reasons)
	if err != nil || q.Resume || q.NewWork || q.SameWork || reasons&(1<<forward.Consumed) == 0 {
		return err
	}
	return errors.New("workers would handle these messages again, and repeat what they sent for them: " +
		"add --same-work after a database restore, or --new-work after a bad release")
}

// Parse checks what needs no cluster, and returns the replay. Ages count from now, unless the request has AsOf.
// Subscriptions that are given by name are not looked up.
func (q *Request) Parse(source string, now int64) (r command.Replay, err error) {
	r = command.Replay{Source: source, NewWork: q.NewWork}
	r.To, _, _ = strings.Cut(cmp.Or(q.To, source), "::")
	for _, name := range [...]string{source, r.To} {
		if address, isHistory := command.CutHistory(name); isHistory {
			return r, fmt.Errorf("name the queue or topic itself, %.300q, and not its history", address)
		}
	}
	if (q.Name != "" || q.Resume) && !apivalue.IsName(q.Name) {
		return r, errors.New("a replay's name has 1 to 100 letters, digits, dots, hyphens and underscores")
	}
	if q.NewWork && q.SameWork {
		return r, errors.New("choose either same_work or new_work")
	}
	if err := q.CheckWork(); err != nil && !q.DryRun {
		return r, err
	}
	if q.AsOf != "" {
		if _, err := fmt.Sscanf(q.AsOf, asOfForm, &now, &r.History, &r.End); err != nil || now >= command.MaxWall {
			return r, fmt.Errorf("as_of %.60q: want the value from an earlier response", q.AsOf)
		}
	}
	var errs [6]error
	var filter []byte
	filter, errs[0] = apivalue.EncodeSelector(strings.TrimSpace(q.Selector))
	r.Filter = string(filter)
	r.Reasons, errs[1] = parseReasons(q.Reasons)
	r.Since, errs[2] = apivalue.ParseTimeOrAge(q.Since, now)
	r.Until, errs[3] = apivalue.ParseTimeOrAge(q.Until, now)
	r.Subscription, errs[4] = apivalue.ParseSubscriptionID(q.SubscriptionID)
	r.ToSubscription, errs[5] = apivalue.ParseSubscriptionID(q.ToID)

	// Replays that an earlier release began are found by this value, so it must never change.
	r.Fingerprint = xxhash.Sum64String(fmt.Sprintf("%q %d %q %x %d %q %d %t", q.Subscription, r.Subscription,
		cmp.Or(q.Typed, q.Since+"/"+q.Until), r.Filter, r.Reasons, cmp.Or(q.To, source), r.ToSubscription, r.NewWork))
	r.Name = cmp.Or(q.Name, fmt.Sprintf("r-%08x", uint32(r.Fingerprint)))
	r.AsOf = now
	return r, cmp.Or(errs[:]...)
}
