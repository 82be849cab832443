package admin

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/message/forward"
)

// Advise replaces the Notes and Warnings of the last report of a dry run. q is its request for the history of source,
// and times are written in zone. A command calls it too, because older nodes give no advice.
func (r *ReplayReport) Advise(ctx context.Context, from Source, source string, q *ReplayRequest, zone *time.Location) {
	show := func(t time.Time) string { return t.In(zone).Format(time.DateTime + "-07:00") }
	r.Notes, r.Warnings = nil, nil
	switch {
	case r.State == ReplayComplete:
		r.warnf("%s began it at %s, and it is already complete; to replay once more, choose a new --name",
			r.User, show(r.Began))
		return
	case r.Existed:
		r.notef("%s began it at %s; it continues after %d sent", r.User, show(r.Began), r.Sent)
	}
	r.adviseOnWork(q)
	for _, reason := range slices.Sorted(maps.Keys(r.OtherReasons)) {
		r.notef("left out: %d %s; see --reason", r.OtherReasons[reason], reason)
	}
	if !r.HistorySince.IsZero() {
		roundedUp := r.HistorySince.Add(time.Second - time.Millisecond)
		r.warnf("the history is known to be complete only since %s, so this needs a later --since, or --partial",
			show(roundedUp))
	}
	// An empty queue proves nothing: newer messages may have been handled already, or arrive during the replay.
	if r.Total > 0 && r.To == source && r.ToID == r.SubscriptionID {
		r.warnf("the copies come after any newer messages, also of their own group; " +
			"if their order matters, replay --to another queue, and let the workers empty that first")
	}
	if unread := UnreadWarning(ctx, from, r.To); unread != "" {
		r.warnf("%s", unread)
	}
	if r.Repeats > 0 {
		r.warnf("an earlier replay has some of these messages too; see oncemq msg replays")
	}
}

func (r *ReplayReport) adviseOnWork(q *ReplayRequest) {
	switch {
	case r.NewWork:
		r.notef("the copies get new IDs, so an inbox handles all of them again")
	case q.CheckWork() == nil:
		r.notef("the copies keep their IDs, so an inbox skips those that it has handled")
	default:
		r.warnf("sending them needs --same-work or --new-work")
	}
	if q.SameWork {
		r.notef("work that is done again also sends again: a message arrives twice unless it gets its old ID")
	}
	if !r.NewWork || !slices.Contains(r.Reasons, forward.Consumed.String()) {
		return
	}
	if q.Until == "" && !r.Existed {
		r.warnf("without --until, this also repeats all that a fixed release has handled already")
	}
	r.warnf("what workers send for the copies, such as a corrected receipt, " +
		"is skipped as a duplicate if they give it the same ID as before")
}

func (r *ReplayReport) notef(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

func (r *ReplayReport) warnf(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// UnreadWarning returns a sentence if a queue has no consumers and a route moves its messages on, because moved and
// replayed messages take no routes. It returns "" otherwise, or if the node is too old or hides the queue.
func UnreadWarning(ctx context.Context, from Source, queue string) string {
	routes, _, err := List[Route](ctx, from, Path("routes"), "routes", url.Values{"where": {"from=" + queue}})
	at := slices.IndexFunc(routes, func(r Route) bool { return !r.Copy })
	if err != nil || at < 0 {
		return ""
	}
	var q Queue
	err = from.Call(ctx, http.MethodGet, Path("queues", queue), nil, &q)
	if err != nil || q.Kind != KindQueue || q.Consumers > 0 {
		return ""
	}
	return fmt.Sprintf("nobody reads %q: route %s moves what is sent there to %q, but these messages take no routes "+
		"and stay in %[1]q", queue, routes[at].Name, routes[at].To)
}
