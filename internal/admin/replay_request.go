package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/forward"
)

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
func (q *ReplayRequest) CheckWork() error {
	reasons, err := parseReasons(q.Reasons)
	if err != nil || q.Resume || q.NewWork || q.SameWork || reasons&(1<<forward.Consumed) == 0 {
		return err
	}
	return errors.New("workers would handle these messages again, and repeat what they sent for them: " +
		"add --same-work after a database restore, or --new-work after a bad release")
}

// parse checks what needs no cluster, and returns the replay. Ages count from now, unless the request has AsOf.
// Subscriptions that are given by name are not looked up.
func (q *ReplayRequest) parse(source string, now int64) (r command.Replay, err error) {
	r = command.Replay{Source: source, NewWork: q.NewWork}
	r.To, _, _ = strings.Cut(cmp.Or(q.To, source), "::")
	for _, name := range [...]string{source, r.To} {
		if address, isHistory := command.CutHistory(name); isHistory {
			return r, fmt.Errorf("name the queue or topic itself, %.300q, and not its history", address)
		}
	}
	if (q.Name != "" || q.Resume) && !bridgeName.MatchString(q.Name) {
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
	filter, errs[0] = encodeSelector(strings.TrimSpace(q.Selector))
	r.Filter = string(filter)
	r.Reasons, errs[1] = parseReasons(q.Reasons)
	r.Since, errs[2] = parseTimeOrAge(q.Since, now)
	r.Until, errs[3] = parseTimeOrAge(q.Until, now)
	r.Subscription, errs[4] = parseSubscriptionID(q.SubscriptionID)
	r.ToSubscription, errs[5] = parseSubscriptionID(q.ToID)

	// Replays that an earlier release began are found by this value, so it must never change.
	r.Fingerprint = xxhash.Sum64String(fmt.Sprintf("%q %d %q %x %d %q %d %t", q.Subscription, r.Subscription,
		cmp.Or(q.Typed, q.Since+"/"+q.Until), r.Filter, r.Reasons, cmp.Or(q.To, source), r.ToSubscription, r.NewWork))
	r.Name = cmp.Or(q.Name, fmt.Sprintf("r-%08x", uint32(r.Fingerprint)))
	r.AsOf = now
	return r, cmp.Or(errs[:]...)
}

// parseTimeOrAge returns ms since 1970, which are 0 only for an empty text.
func parseTimeOrAge(text string, now int64) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if age, ok := input.Age(text); ok {
		return max(1, now-age.Milliseconds()), nil
	}
	at, err := input.ZonedMoment(text, time.UnixMilli(now).UTC())
	if err != nil {
		return 0, fmt.Errorf("%.60q: %w", text, err)
	}
	return min(max(1, at.UnixMilli()), command.MaxWall-1), nil
}

// parseSubscriptionID returns 0 for an empty text.
func parseSubscriptionID(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 16, 64)
	if text != "" && (err != nil || id == 0) {
		return 0, fmt.Errorf("subscription %.60q: want an ID from the list of subscriptions", text)
	}
	return id, nil
}
