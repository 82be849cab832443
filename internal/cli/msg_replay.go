package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/replay"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

const aboutReplay = `Send copies of messages from the history of a queue, or of the subscription TOPIC::NAME
The copies arrive in their old order, get a new TTL and take no routes. A TIME is an age such as 1h,
or a date or time of day such as "2026-03-01 09:00". It is in this machine's zone, unless it ends
with one: "09:00 UTC", 09:00+02:00, "09:00 Europe/Berlin".

Workers repeat their work for consumed messages, so replaying those needs --same-work or --new-work.

The cluster remembers each replay. The same command continues it, from any machine, and sends each
message once. To send messages a second time, give the replay a new --name.`

func replayCommands() []*cobra.Command {
	c := destructive(onCluster("replay QUEUE", aboutReplay, replayMessages))
	f := c.Flags()
	f.String("since", "", "only messages that left at or after `TIME`")
	f.String("until", "", "only messages that left before `TIME`")
	f.StringP("selector", "s", "", "only messages that match this JMS `SELECTOR`, such as \"region = 'EU'\"")
	f.StringSlice("reason", []string{"consumed"},
		"`REASONS` why they left: consumed, expired, dropped, replaced, purged, removed, deleted")
	f.String("id", "", "the `ID` of the subscription that they left, if several have its name")
	f.String("to", "", "send to this `QUEUE` or TOPIC::NAME (default: where they were)")
	f.String("to-id", "", "the `ID` of a subscription of the topic in --to, from \"sub ls -o wide\"")
	f.Bool("same-work", false, "keep the copies' IDs, so that an inbox handles only those that it does not remember")
	f.Bool("new-work", false, "change the copies' IDs, so that an inbox also handles those that it has handled before")
	f.Bool("partial", false, "replay what the history has, even if it lacks messages of that time")
	f.String("name", "", "the replay's `NAME`; needed to send messages a second time (default: from the other flags)")
	f.String("resume", "", "continue the replay with this `NAME`, from \"msg replays\"")
	f.Duration("wait", 30*time.Second, "give up after this `TIME` without progress, at a full queue or a failed node")
	return []*cobra.Command{c, onCluster("replays QUEUE", "List the replays from the history of a queue or topic",
		listReplays)}
}

func listReplays(c *call) error {
	source, _, _ := cutSubscription(c.args[0])
	f := adminapi.FieldsOf[replay.Replay]()
	_, _, err := showList(c, adminapi.ListReplays(source),
		columnsOf(&f.Name, &f.State, &f.Sent, &f.Total, &f.To, &f.NewWork, &f.User, &f.Began).
			andWide(&f.Since, &f.Until, &f.Selector, &f.Reasons, &f.Skipped, &f.Missing, &f.SubscriptionID, &f.ToID))
	return err
}

// replayer runs "msg replay".
type replayer struct {
	*call
	source  string
	request replay.Request
	wait    time.Duration
	// counted is the latest count of a replay that has yet to begin.
	counted uint64
}

func replayMessages(c *call) error {
	x, err := newReplayer(c)
	if err != nil {
		return err
	}
	x.request.DryRun = true
	plan, err := x.run()
	if err != nil {
		return err
	}
	x.explain(&plan)
	if plan.Total == 0 {
		c.hintAtSelector(x.request.Selector)
	}
	left := plan.Total - plan.Sent - plan.Skipped - plan.Missing
	if c.is("dry-run") || plan.State == replay.Complete || plan.Total == 0 {
		return x.printOutcome(&plan, left)
	}
	if err := x.request.CheckWork(); err != nil {
		if plan.Existed {
			return fmt.Errorf("nothing was sent: to continue that replay, use --resume %s", plan.Name)
		}
		return fmt.Errorf("nothing was sent: %w", err)
	}
	if err := c.confirm("Replay %s to %s?", input.Counted(left, "message"), replayTarget(&plan.Replay)); err != nil {
		return err
	}
	x.request.DryRun, x.counted = false, plan.Total
	done, err := x.run()
	switch {
	case adminapi.StatusOf(err) == http.StatusConflict:
		return err
	case err != nil:
		return fmt.Errorf("%w; replay %s has sent at least %d of %d messages: run the same command to continue it",
			err, plan.Name, max(plan.Sent, done.Sent), plan.Total)
	}
	dropped := plan.Total - min(plan.Total, x.counted) // while the question was open
	done.Missing += dropped
	done.Total += dropped
	done.Existed, done.SentBefore = plan.Existed, plan.Sent
	done.Notes, done.Warnings = plan.Notes, plan.Warnings
	return x.printOutcome(&done, done.Sent-plan.Sent)
}

func newReplayer(c *call) (*replayer, error) {
	x := &replayer{call: c, request: replay.Request{
		Name: cmp.Or(c.text("resume"), c.text("name")), Resume: c.text("resume") != "", SubscriptionID: c.text("id"),
		Typed: c.text("since") + "/" + c.text("until"), Selector: c.text("selector"), To: c.text("to"),
		ToID: c.text("to-id"), NewWork: c.is("new-work"), SameWork: c.is("same-work"),
		Partial: c.is("partial") || c.is("dry-run"),
	}}
	q := &x.request
	if q.SameWork && q.NewWork {
		return nil, fmt.Errorf("%w: choose either --same-work or --new-work", config.ErrUsage)
	}
	for _, flag := range strings.Fields("since until selector reason id to to-id same-work new-work name resume") {
		switch {
		case !c.Flags().Changed(flag):
		case strings.Trim(c.text(flag), " []") == "": // a script's unset variable must not select everything
			return nil, fmt.Errorf("%w: --%s is empty", config.ErrUsage, flag)
		case q.Resume && flag != "resume":
			return nil, fmt.Errorf("%w: --resume continues a replay as it began, so leave out --%s", config.ErrUsage, flag)
		}
	}
	x.source, q.Subscription, _ = cutSubscription(c.args[0])
	x.wait, _ = time.ParseDuration(c.text("wait")) // the flag's type has checked it
	q.WaitMillis = uint32(min(max(0, x.wait.Milliseconds()), math.MaxUint32))
	var errs [3]error
	q.Reasons, errs[0] = c.Flags().GetStringSlice("reason")
	q.Since, errs[1] = c.timeOrAge("since")
	q.Until, errs[2] = c.timeOrAge("until")
	return x, cmp.Or(errs[:]...)
}

// timeOrAge returns a flag as the admin API takes it. An age stays one, so that it counts by the cluster's clock.
func (c *call) timeOrAge(flag string) (string, error) {
	text := c.text(flag)
	if text == "" {
		return "", nil
	}
	if age, ok := input.Age(text); ok {
		return age.String(), nil
	}
	at, err := input.Moment(text, time.Now())
	if err != nil {
		return "", fmt.Errorf("%w: --%s %.60q: %w", config.ErrUsage, flag, text, err)
	}
	return at.UTC().Format(time.RFC3339Nano), nil
}

// run makes the request. Once a node has answered, it repeats the request when a node fails.
func (x *replayer) run() (adminapi.ReplayReport, error) {
	var latest atomic.Pointer[adminapi.ReplayReport]
	latest.Store(&adminapi.ReplayReport{})
	defer redraw(x.Command, func(time.Duration) string { return replayProgress(latest.Load()) })()
	for advanced := time.Now(); ; {
		_, err := x.api.Replay(x.Context(), x.source, adminapi.ReplayRequest(x.request), func(r adminapi.ReplayReport) {
			if latest.Swap(&r).Sent != r.Sent || r.State == replay.Counting {
				advanced = time.Now()
			}
			if !r.Existed && r.State != replay.Counting {
				x.counted = r.Total
			}
			x.request.AsOf = r.AsOf
		})
		lost, isLost := errors.AsType[*url.Error](err)
		if isLost && errors.Is(err, adminapi.ErrMayHaveApplied) {
			err = lost.Err // nothing needs checking before a repeat
		}
		failed := isLost || errors.Is(err, io.ErrUnexpectedEOF) || adminapi.StatusOf(err) == http.StatusServiceUnavailable
		if !failed || x.request.AsOf == "" || time.Since(advanced) >= x.wait || !sleep(x.Context(), 200*time.Millisecond) {
			return *latest.Load(), err
		}
	}
}

func replayProgress(r *adminapi.ReplayReport) string {
	if r.State == replay.Counting || r.Total == 0 {
		return fmt.Sprintf("%d messages match", r.Total)
	}
	line := fmt.Sprintf("%s %d of %d messages", bar(r.Sent+r.Skipped, r.Total), r.Sent, r.Total)
	if r.Full != "" {
		line += ", waiting for space"
	}
	return line
}

func replayTarget(r *replay.Replay) string {
	if r.ToID != "" {
		return fmt.Sprintf("subscription %s of %s", r.ToID, quoteIfUnsafe(r.To))
	}
	return quoteIfUnsafe(r.To)
}

// explain says on standard error what the flags have turned out to mean.
func (x *replayer) explain(r *adminapi.ReplayReport) {
	since := "the start of the history"
	if !r.Since.IsZero() {
		since = input.MomentText(r.Since)
	}
	x.PrintErrf("replay %s: %s %s from %s until %s\n",
		r.Name, input.Counted(r.Total, "message"), strings.Join(r.Reasons, " or "), since, input.MomentText(r.Until))
	unread := func(queue string) string { return adminapi.UnreadWarning(x.Context(), x.api, queue) }
	r.Advise(x.source, &x.request, time.Local, unread)
	for _, note := range r.Notes {
		x.PrintErrln(quoteIfUnsafe(note))
	}
	for _, warning := range r.Warnings {
		x.PrintErrln("warning:", quoteIfUnsafe(warning))
	}
}

// printOutcome prints the result line. sent is how many copies this command has sent, or would send.
func (x *replayer) printOutcome(r *adminapi.ReplayReport, sent uint64) error {
	were := "were"
	if x.is("dry-run") {
		were = "would be"
	}
	line := fmt.Sprintf("%d messages %s replayed to %s", sent, were, replayTarget(&r.Replay))
	if r.SentBefore > 0 {
		line += fmt.Sprintf(", after %d in earlier runs", r.SentBefore)
	}
	if r.Skipped > 0 {
		line += fmt.Sprintf(", %d skipped because of its selector or a newer last value", r.Skipped)
	}
	result := viaJSON[object](r)
	result["messages"], result["dry_run"] = sent, x.is("dry-run")
	f := adminapi.FieldsOf[adminapi.ReplayReport]()
	delete(result, adminapi.Key(&f.Last))
	delete(result, adminapi.Key(&f.AsOf))
	if err := x.printResult(result, "%s", line); err != nil || r.Missing == 0 {
		return err
	}
	return fmt.Errorf("%d of %d messages were dropped or erased from the history before they could be replayed",
		r.Missing, r.Total)
}
