package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file finds the replay that a request means, or else works out a new one. It changes nothing.

// facts is what the state knows about a request.
type facts struct {
	history state.HistoryInfo
	replays []state.ReplayInfo
	// The source may have been deleted.
	exists, isTopic bool
	// sources and targets have the IDs of the existing subscriptions that the request names.
	sources, targets []uint64
}

// awaitRecords waits for a purge or deletion whose messages a replay selects. It would otherwise get only some of them.
func (x *run) awaitRecords(ctx context.Context, r *command.Replay) error {
	if r.Reasons&(1<<forward.Purged|1<<forward.Deleted) == 0 || x.request.AsOf != "" {
		return nil
	}
	for giveUp := time.Now().Add(x.Timeout / 2); time.Now().Before(giveUp); x.pause(ctx, interval) {
		emptying, err := askInTime(ctx, x, x.Node.Read, func(v *state.View) bool { return v.IsEmptying(r.Source) })
		if err != nil || !emptying {
			return err
		}
	}
	return fmt.Errorf("%w of %.300q; try again in a moment", ErrEmptying, r.Source)
}

// lookUp sets x.replay, whose ID is 0 if it is new.
func (x *run) lookUp(ctx context.Context, wanted command.Replay) error {
	q := x.request
	_, toName, _ := strings.Cut(q.To, "::")
	facts, err := askInTime(ctx, x, x.Node.Read, func(v *state.View) (f facts) {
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
	x.report = Report{AsOf: fmt.Sprintf(asOfForm, wanted.AsOf, wanted.History, wanted.End)}
	x.replay = state.ReplayInfo{Replay: wanted, Began: wanted.AsOf}
	at := slices.IndexFunc(facts.replays, func(r state.ReplayInfo) bool { return r.Name == wanted.Name })
	if at < 0 {
		return x.checkNew()
	}
	x.replay = facts.replays[at]
	x.report.Existed, x.report.SentBefore = true, x.replay.Sent
	switch r := &x.replay; {
	case !q.Resume && r.Fingerprint != wanted.Fingerprint:
		return refuse(command.CondPrecondition, "%s was asked for with other options; choose another --name, or continue "+
			"it with --resume %s", describe(r), r.Name)
	case r.Complete && q.Name == "" && q.AsOf == "":
		return refuse(command.CondPrecondition, "nothing was sent, because this request is already complete as %s; "+
			"to replay once more, add a new --name", describe(r))
	}
	return nil
}

func describe(r *state.ReplayInfo) string {
	return fmt.Sprintf("replay %s (begun by %s at %s, %d of %d messages sent)",
		r.Name, r.By, apivalue.Time(r.Began).Format(time.RFC3339), r.Sent, r.Total)
}

func (x *run) checkNew() error {
	q, r, history := &x.request, &x.replay, &x.facts.history
	since := apivalue.Time(r.Since).Format(time.RFC3339)
	switch {
	case q.Resume:
		return refuse(command.CondNotFound, "%.300q has no replay %s; see oncemq msg replays", r.Source, r.Name)
	case history.Incarnation == 0 && (history.Retention == 0 || !x.facts.exists):
		return refuse(command.CondNotFound, "%.300q has no history: check the name, or turn it on for later "+
			"messages with the policy setting history=7d", r.Source)
	case r.History != 0 && r.History != history.Incarnation:
		return refuse(command.CondPrecondition, "the history of %.300q was dropped after the count", r.Source)
	case r.Since > r.AsOf:
		return refuse(command.CondInvalid, "the start, %s, is in the future; add its date or its zone", since)
	case r.Until != 0 && r.Until <= r.Since:
		return refuse(command.CondInvalid, "the start, %s, is not before the end, %s", since,
			apivalue.Time(r.Until).Format(time.RFC3339))
	case x.facts.isTopic && q.Subscription == "" && r.Subscription == 0:
		return refuse(command.CondInvalid, "%.300q is a topic: name the subscription whose messages to replay, as "+
			"TOPIC::NAME", r.Source)
	}
	return nil
}

// checkComplete comes after the count, during which the history may lose records.
func (x *run) checkComplete(ctx context.Context) error {
	source := x.replay.Source
	history, err := askInTime(ctx, x, x.Node.ReadStale, func(v *state.View) state.HistoryInfo {
		return v.History(source)
	})
	if history.Restored > x.replay.Since {
		x.report.Restored = apivalue.Time(history.Restored)
	}
	switch {
	case err != nil:
		return err
	case history.Retention == 0:
		return refuse(command.CondPrecondition, "the history of %.300q was turned off during the count", source)
	case history.CompleteSince <= x.replay.Since:
		return nil
	}
	x.report.HistorySince = apivalue.Time(history.CompleteSince)
	if x.request.Partial {
		return nil
	}
	return refuse(command.CondPrecondition, "nothing was sent, because the history of %.300q is known to be "+
		"complete only since %s; choose a later --since, or add --partial to replay what it has", source,
		x.report.HistorySince.Format(time.RFC3339Nano))
}

// plan completes a new replay.
func (x *run) plan(ctx context.Context) error {
	if err := x.findSource(ctx); err != nil {
		return err
	}
	if err := x.findTarget(ctx); err != nil {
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
	earlier, err := x.count(ctx, others)
	if err == nil {
		err = x.checkComplete(ctx)
	}
	if err != nil || earlier == nil || x.request.Name != "" {
		return err
	}
	advice := "select other messages"
	if !earlier.Complete {
		advice = "continue that with --resume " + earlier.Name
	}
	return refuse(command.CondPrecondition, "nothing was sent, because some of these messages belong to %s; %s, "+
		"or add a new --name to send them once more", describe(&earlier.ReplayInfo), advice)
}

// findSource looks up a subscription's name in the history, because the subscription may have been deleted or replaced.
func (x *run) findSource(ctx context.Context) error {
	r, name := &x.replay, x.request.Subscription
	if name == "" || r.Subscription != 0 {
		return nil
	}
	const listed = 10
	var ids []uint64
	if err := x.scan(ctx, nil, 0, r.End, func(found []state.ReplayCandidate) {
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

func (x *run) findTarget(ctx context.Context) (err error) {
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
	refused, err := askInTime(ctx, x, x.Node.ReadStale, func(v *state.View) *command.Refusal {
		return v.CheckReplayTarget(&r)
	})
	return cmp.Or(err, refusalError(refused))
}

func onlySubscription(ids []uint64, name, flag string) (uint64, error) {
	switch len(ids) {
	case 0:
		return 0, refuse(command.CondNotFound, "there is no subscription %.300q; see oncemq sub ls", name)
	case 1:
		return ids[0], nil
	}
	return 0, refuse(command.CondPrecondition, "several subscriptions are or were named %.300q: select one of %x with %s",
		name, ids, flag)
}

// count fills x.order and the counts of a new replay. It returns one of others that has some of its messages, or nil.
func (x *run) count(ctx context.Context, others []state.ReplaySelection) (earlier *state.ReplaySelection, err error) {
	r := &x.replay
	hasCopies := false
	x.report.OtherReasons = map[string]uint64{}
	err = x.scan(ctx, others, 0, r.End, func(found []state.ReplayCandidate) {
		x.order.add(x.selected(found))
		for _, c := range found {
			switch {
			case c.IsIn(&r.Replay):
				r.Total++
				hasCopies = hasCopies || c.IsCopy
				x.report.Grouped = x.report.Grouped || c.Grouped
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
	return earlier, x.order.each(state.MessageOrigin{}, func(batch []item) error {
		r.Total += uint64(len(batch))
		return nil
	})
}

func (x *run) selected(found []state.ReplayCandidate) (items []item) {
	for _, c := range found {
		if c.IsIn(&x.replay.Replay) {
			items = append(items, item{c.Origin, c.Work, c.Position})
		}
	}
	return items
}

// readSpan is order.read.
func (x *run) readSpan(ctx context.Context, from, to uint64) (items []item, err error) {
	err = x.scan(ctx, nil, from, to, func(found []state.ReplayCandidate) { items = append(items, x.selected(found)...) })
	return items, err
}

// scan calls fn with the candidates between two positions, some at a time. It needs no read barrier, because lookUp
// has passed one, and no record is added before the replay's end.
func (x *run) scan(
	ctx context.Context, others []state.ReplaySelection, from, to uint64, fn func([]state.ReplayCandidate),
) error {
	type part struct {
		found []state.ReplayCandidate
		next  uint64
		err   error
	}
	selection, err := state.NewReplaySelection(x.replay)
	selection.Reader = &x.Reader
	for err == nil && from < to {
		var p part
		p, err = askInTime(ctx, x, x.Node.ReadStale, func(v *state.View) (p part) {
			p.found, p.next, p.err = v.ReplayCandidates(&selection, others, from, to)
			return p
		})
		if err = cmp.Or(err, p.err); err != nil {
			break
		}
		from = p.next
		fn(p.found)
		err = x.reportIfDue()
	}
	if errors.Is(err, state.ErrRecordsDenied) {
		return refuse(command.CondUnauthorized, "%v", err)
	}
	return err
}
