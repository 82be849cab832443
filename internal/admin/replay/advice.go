package replay

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/message/forward"
)

// Advise replaces the Notes and Warnings of the last report of a dry run. q is its request for the history of source,
// and times are written in zone. unread returns a warning if nobody reads a queue, or else "". A command calls Advise
// too, so that times are in its own zone.
func (r *Report) Advise(source string, q *Request, zone *time.Location, unread func(queue string) string) {
	show := func(t time.Time) string { return t.In(zone).Format(time.DateTime + "-07:00") }
	r.Notes, r.Warnings = nil, nil
	switch {
	case r.State == Complete:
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
	if !r.Restored.IsZero() {
		r.warnf("the cluster was restored at %s, so the history lacks what left between the backup and then",
			show(r.Restored))
	}
	// An empty queue proves nothing: newer messages may have been handled already, or arrive during the replay.
	if r.Total > 0 && r.To == source && r.ToID == r.SubscriptionID {
		r.warnf("the copies come after any newer messages, also of their own group; " +
			"if their order matters, replay --to another queue, and let the workers empty that first")
	}
	if warning := unread(r.To); warning != "" {
		r.warnf("%s", warning)
	}
	if r.Repeats > 0 {
		r.warnf("an earlier replay has some of these messages too; see oncemq msg replays")
	}
}

func (r *Report) adviseOnWork(q *Request) {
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

func (r *Report) notef(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

func (r *Report) warnf(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}
