package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file finds the replay that a request means, or else works out a new one. It changes nothing.

// replayFacts is what the state knows about a request.
type replayFacts struct {
	history state.HistoryInfo
	replays []state.ReplayInfo
	// The source may have been deleted.
	exists, isTopic bool
	// sources and targets have the IDs of the existing subscriptions that the request names.
	sources, targets []uint64
}

// awaitRecords waits for a purge or deletion whose messages a replay selects. It would otherwise get only some of them.
func (x *replayRun) awaitRecords(r *command.Replay) error {
	if r.Reasons&(1<<forward.Purged|1<<forward.Deleted) == 0 || x.request.AsOf != "" {
		return nil
	}
	for giveUp := time.Now().Add(x.RequestTimeout / 2); time.Now().Before(giveUp); x.pause(replayPause) {
		emptying, err := askInTime(x, x.Node.Read, func(v *state.View) bool { return v.IsEmptying(r.Source) })
		if err != nil || !emptying {
			return err
		}
	}
	return failure(http.StatusServiceUnavailable, "a purge or deletion is still adding to the history of %.300q; "+
		"try again in a moment", r.Source)
}

// lookUp sets x.replay, whose ID is 0 if it is new.
func (x *replayRun) lookUp(wanted command.Replay) error {
	q := x.request
	_, toName, _ := strings.Cut(q.To, "::")
	facts, err := askInTime(x, x.Node.Read, func(v *state.View) (f replayFacts) {
		f.history, f.replays = v.History(wanted.Source), v.Replays(wanted.Source)
		source, exists := v.Queue(wanted.Source)
		f.exists, f.isTopic = exists, source.Topic
		f.sources, _ = v.MoveTargets(wanted.Source, q.Subscription, wanted.Subscription)
		f.targets, _ = v.MoveTargets(wanted.To, toName, wanted.ToSubscription)
		return f
	})
	if err != nil {
		return err
	}
	x.facts = facts
	if q.AsOf == "" {
		wanted.History, wanted.End = facts.history.Incarnation, facts.history.Next
	}
	wanted.End = min(wanted.End, facts.history.Next)
	x.report = ReplayReport{AsOf: fmt.Sprintf(asOfForm, wanted.AsOf, wanted.History, wanted.End)}
	x.replay = state.ReplayInfo{Replay: wanted, Began: wanted.AsOf}
	at := slices.IndexFunc(facts.replays, func(r state.ReplayInfo) bool { return r.Name == wanted.Name })
	if at < 0 {
		return x.checkNew()
	}
	x.replay = facts.replays[at]
	x.report.Existed, x.report.SentBefore = true, x.replay.Sent
	switch r := &x.replay; {
	case !q.Resume && r.Fingerprint != wanted.Fingerprint:
		return failure(http.StatusConflict, "%s was asked for with other options; choose another --name, or continue "+
			"it with --resume %s", describeReplay(r), r.Name)
	case r.Complete && q.Name == "" && q.AsOf == "":
		return failure(http.StatusConflict, "nothing was sent, because this request is already complete as %s; "+
			"to replay once more, add a new --name", describeReplay(r))
	}
	return nil
}

func describeReplay(r *state.ReplayInfo) string {
	return fmt.Sprintf("replay %s (begun by %s at %s, %d of %d messages sent)",
		r.Name, r.By, timeOf(r.Began).Format(time.RFC3339), r.Sent, r.Total)
}

func (x *replayRun) checkNew() error {
	q, r, history := &x.request, &x.replay, &x.facts.history
	since := timeOf(r.Since).Format(time.RFC3339)
	switch {
	case q.Resume:
		return failure(http.StatusNotFound, "%.300q has no replay %s; see oncemq msg replays", r.Source, r.Name)
	case history.Incarnation == 0 && (history.Retention == 0 || !x.facts.exists):
		return failure(http.StatusNotFound, "%.300q has no history: check the name, or turn it on for later "+
			"messages with the policy setting history=7d", r.Source)
	case r.History != 0 && r.History != history.Incarnation:
		return failure(http.StatusConflict, "the history of %.300q was dropped after the count", r.Source)
	case r.Since > r.AsOf:
		return failure(http.StatusBadRequest, "the start, %s, is in the future; add its date or its zone", since)
	case r.Until != 0 && r.Until <= r.Since:
		return failure(http.StatusBadRequest, "the start, %s, is not before the end, %s", since,
			timeOf(r.Until).Format(time.RFC3339))
	case x.facts.isTopic && q.Subscription == "" && r.Subscription == 0:
		return failure(http.StatusBadRequest, "%.300q is a topic: name the subscription whose messages to replay, as "+
			"TOPIC::NAME", r.Source)
	}
	return nil
}

// checkComplete comes after the count, during which the history may lose records.
func (x *replayRun) checkComplete() error {
	source := x.replay.Source
	history, err := askInTime(x, x.Node.ReadStale, func(v *state.View) state.HistoryInfo { return v.History(source) })
	switch {
	case err != nil:
		return err
	case history.Retention == 0:
		return failure(http.StatusConflict, "the history of %.300q was turned off during the count", source)
	case history.CompleteSince <= x.replay.Since:
		return nil
	}
	x.report.HistorySince = timeOf(history.CompleteSince)
	if x.request.Partial {
		return nil
	}
	return failure(http.StatusConflict, "nothing was sent, because the history of %.300q is known to be "+
		"complete only since %s; choose a later --since, or add --partial to replay what it has", source,
		x.report.HistorySince.Format(time.RFC3339Nano))
}

// plan completes a new replay.
func (x *replayRun) plan() error {
	if err := x.findSource(); err != nil {
		return err
	}
	if err := x.findTarget(); err != nil {
		return err
	}
	var others []state.ReplaySelection
	for _, other := range slices.Backward(x.facts.replays) {
		if other.To == x.replay.To && other.ToSubscription == x.replay.ToSubscription {
			s, err := state.NewReplaySelection(other)
			if err != nil {
				return err
			}
			others = append(others, s)
		}
	}
	earlier, err := x.count(others)
	if err == nil {
		err = x.checkComplete()
	}
	if err != nil || earlier == nil || x.request.Name != "" {
		return err
	}
	advice := "select other messages"
	if !earlier.Complete {
		advice = "continue that with --resume " + earlier.Name
	}
	return failure(http.StatusConflict, "nothing was sent, because some of these messages belong to %s; %s, "+
		"or add a new --name to send them once more", describeReplay(&earlier.ReplayInfo), advice)
}

// findSource looks up a subscription's name in the history, because the subscription may have been deleted or replaced.
func (x *replayRun) findSource() error {
	r, name := &x.replay, x.request.Subscription
	if name == "" || r.Subscription != 0 {
		return nil
	}
	const listed = 10
	var ids []uint64
	if err := x.scan(nil, 0, r.End, func(found []state.ReplayCandidate) {
		for _, c := range found {
			selected := c.Subscription == name && r.Reasons&(1<<c.Reason) != 0
			if selected && len(ids) < listed && !slices.Contains(ids, c.SubscriptionID) {
				ids = append(ids, c.SubscriptionID)
			}
		}
	}); err != nil {
		return err
	}
	if len(ids) == 0 {
		ids = x.facts.sources
	}
	var err error
	r.Subscription, err = onlySubscription(ids, r.Source+"::"+name, "--id")
	return err
}

func (x *replayRun) findTarget() (err error) {
	switch q := &x.request; {
	case strings.Contains(q.To, "::") || q.ToID != "":
		x.replay.ToSubscription, err = onlySubscription(x.facts.targets, cmp.Or(q.ToID, q.To), "--to-id")
	case q.To == "":
		x.replay.ToSubscription = x.replay.Subscription
	}
	if err != nil {
		return err
	}
	r := x.replay.Replay
	refused, err := askInTime(x, x.Node.ReadStale, func(v *state.View) *command.Refusal { return v.CheckReplayTarget(&r) })
	return cmp.Or(err, refusalError(refused))
}

func onlySubscription(ids []uint64, name, flag string) (uint64, error) {
	switch len(ids) {
	case 0:
		return 0, failure(http.StatusNotFound, "there is no subscription %.300q; see oncemq sub ls", name)
	case 1:
		return ids[0], nil
	}
	return 0, failure(http.StatusConflict, "several subscriptions are or were named %.300q: select one of %x with %s",
		name, ids, flag)
}

// count fills x.order and the counts of a new replay. It returns one of others that has some of its messages, or nil.
func (x *replayRun) count(others []state.ReplaySelection) (earlier *state.ReplaySelection, err error) {
	r := &x.replay
	hasCopies := false
	x.report.OtherReasons = map[string]uint64{}
	err = x.scan(others, 0, r.End, func(found []state.ReplayCandidate) {
		x.order.add(x.selected(found))
		for _, c := range found {
			switch {
			case c.IsIn(&r.Replay):
				r.Total++
				hasCopies = hasCopies || c.IsCopy
				if c.Earlier != nil {
					earlier = c.Earlier
					x.report.Repeats++
				}
			case c.WasFor(r.Subscription) && slices.Contains(replayable, c.Reason):
				x.report.OtherReasons[c.Reason.String()]++
			}
		}
	})
	if err != nil || !hasCopies {
		return earlier, err
	}
	r.Total = 0 // a message and its copies count once
	return earlier, x.order.each(state.MessageOrigin{}, func(batch []replayItem) error {
		r.Total += uint64(len(batch))
		return nil
	})
}

func (x *replayRun) selected(found []state.ReplayCandidate) (items []replayItem) {
	for _, c := range found {
		if c.IsIn(&x.replay.Replay) {
			items = append(items, replayItem{c.Origin, c.Work, c.Position})
		}
	}
	return items
}

// readSpan is replayOrder.read.
func (x *replayRun) readSpan(from, to uint64) (items []replayItem, err error) {
	err = x.scan(nil, from, to, func(found []state.ReplayCandidate) { items = append(items, x.selected(found)...) })
	return items, err
}

// scan calls fn with the candidates between two positions, some at a time. It needs no read barrier, because lookUp
// has passed one, and no record is added before the replay's end.
func (x *replayRun) scan(others []state.ReplaySelection, from, to uint64, fn func([]state.ReplayCandidate)) error {
	type part struct {
		found []state.ReplayCandidate
		next  uint64
		err   error
	}
	selection, err := state.NewReplaySelection(x.replay)
	selection.Reader = &state.Reader{User: callerOf(x.r).name, Permit: callerOf(x.r).permit}
	for err == nil && from < to {
		var p part
		p, err = askInTime(x, x.Node.ReadStale, func(v *state.View) (p part) {
			p.found, p.next, p.err = v.ReplayCandidates(&selection, others, from, to)
			return p
		})
		if err = cmp.Or(err, p.err); err != nil {
			break
		}
		from = p.next
		fn(p.found)
		err = x.writeProgress()
	}
	if errors.Is(err, state.ErrRecordsDenied) {
		return failure(http.StatusForbidden, "%v", err)
	}
	return err
}
