package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const (
	// maxReplayRuns limits the requests for replays that a node serves at once, because each may take some MiB.
	maxReplayRuns = 16
	// replayPause is the time between two lines of progress, and between two tries at a full destination.
	replayPause = 100 * time.Millisecond
)

// replayRun serves one ReplayRequest. The replay stops when the request ends.
type replayRun struct {
	*api
	w       http.ResponseWriter
	r       *http.Request
	request ReplayRequest

	facts   replayFacts
	replay  state.ReplayInfo
	order   replayOrder
	planned bool
	report  ReplayReport
	// wrote is the time of the latest line, or else of the request. Until streaming is set, errors get their own status.
	wrote     time.Time
	streaming bool
}

// errAnswered ends a run whose response has been written.
var errAnswered = errors.New("answered")

// errOvertaken means that another replay of the source began while this one was planned.
var errOvertaken = errors.New("overtaken")

func failure(status int, format string, args ...any) error {
	return &StatusError{Code: status, Text: fmt.Sprintf(format, args...)}
}

func refusalError(refused *command.Refusal) error {
	if refused == nil {
		return nil
	}
	return failure(refusalStatus(refused), "%s", refused.Description)
}

func (a *api) replay(w http.ResponseWriter, r *http.Request) {
	x := &replayRun{api: a, w: w, r: r, wrote: time.Now()}
	source := r.PathValue("name")
	r.Body = http.MaxBytesReader(w, r.Body, smallBody)
	err := bodyOf(r, &x.request)
	wanted, invalid := x.request.parse(source, a.now().UnixMilli())
	if err = cmp.Or(err, invalid); err != nil {
		writeError(w, http.StatusBadRequest, err)
		return
	}
	if !a.require(w, r, command.PermBrowse, source) {
		return
	}
	defer a.replayRuns.Add(-1)
	if a.replayRuns.Add(1) > maxReplayRuns {
		writeError(w, http.StatusServiceUnavailable, fmt.Errorf("this node runs %d replays; %s", maxReplayRuns, adviseRetry))
		return
	}
	wanted.By = callerOf(r).name
	err = x.run(wanted)
	for errors.Is(err, errOvertaken) {
		x.request.AsOf = x.report.AsOf
		wanted.History, wanted.End = x.replay.History, x.replay.End
		err = x.run(wanted)
	}
	x.finish(err)
}

func (x *replayRun) run(wanted command.Replay) error {
	x.order, x.planned = replayOrder{read: x.readSpan, limit: sortedAtOnce}, false
	if err := x.awaitRecords(&wanted); err != nil {
		return err
	}
	if err := x.lookUp(wanted); err != nil {
		return err
	}
	if !x.streaming && !x.require(x.w, x.r, command.PermSend, x.replay.To) {
		return errAnswered
	}
	if !x.report.Existed {
		if err := x.plan(); err != nil {
			return err
		}
	}
	x.planned = true
	if x.request.DryRun || x.replay.Complete || x.replay.Total == 0 {
		return nil
	}
	if err := x.writeLine(); err != nil {
		return err
	}
	if err := x.begin(); err != nil {
		return err
	}
	x.audit("a replay is running")
	defer x.audit("a replay has stopped")
	if err := x.order.each(x.replay.Last, x.send); err != nil {
		return err
	}
	_, err := x.step(nil)
	return err
}

// begin stores a new replay, or finds the records of one that exists.
func (x *replayRun) begin() error {
	if x.report.Existed {
		return x.scan(nil, 0, x.replay.End, func(found []state.ReplayCandidate) { x.order.add(x.selected(found)) })
	}
	c := &command.ReplayBegin{Replay: x.replay.Replay}
	for _, r := range x.facts.replays {
		c.Latest = max(c.Latest, r.ID)
	}
	e, err := x.propose(c)
	if e.Refusal != nil && e.Refusal.Condition == command.CondPrecondition {
		return errOvertaken
	}
	x.replay.ID = e.Number
	return err
}

// send waits for each step before it proposes the next, so that no message is passed over.
func (x *replayRun) send(batch []replayItem) error {
	patience := time.Duration(x.request.WaitMillis) * time.Millisecond
	for advanced := time.Now(); len(batch) > 0; {
		e, err := x.step(batch[:min(len(batch), command.MaxMoved)])
		if err != nil {
			return err
		}
		batch = batch[e.Count:]
		x.report.Full = e.Reason
		if err := x.writeProgress(); err != nil {
			return err
		}
		if e.Count > 0 {
			advanced = time.Now()
			continue
		}
		waited := time.Since(advanced)
		if waited >= patience {
			return failure(http.StatusInsufficientStorage, "%s", e.Reason)
		}
		x.pause(min(waited, replayPause))
	}
	return nil
}

func (x *replayRun) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-x.r.Context().Done(): // the next read or step reports it
	}
}

func (x *replayRun) step(items []replayItem) (command.Effect, error) {
	who, err := x.reauthorize()
	if err != nil {
		return command.Effect{}, err
	}
	c := &command.ReplayStep{Source: x.replay.Source, ID: x.replay.ID, User: who.withQuotas()}
	for _, item := range items {
		c.Positions = append(c.Positions, item.position)
	}
	e, err := x.propose(c)
	if progress, ok := e.Detail.(command.ReplayProgress); ok {
		x.replay.ReplayProgress = progress
	}
	return e, err
}

// reauthorize ends a replay whose caller has lost a permission or its credentials.
func (x *replayRun) reauthorize() (caller, error) {
	who, err := x.authenticate(x.r, named(command.PermManage))
	if err != nil && !isRefusal(err) {
		return who, err
	}
	r := &x.replay
	if who.name == "" || !who.permit.Allows(command.PermManage, r.Source) ||
		!who.permit.Allows(command.PermBrowse, r.Source) || !who.permit.Allows(command.PermSend, r.To) {
		return who, failure(http.StatusForbidden, "user %s has lost its login, or a permission that the replay needs",
			callerOf(x.r).name)
	}
	return who, nil
}

func (x *replayRun) propose(c command.Command) (command.Effect, error) {
	ctx, cancel := context.WithTimeout(x.r.Context(), x.RequestTimeout)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return command.Effect{}, err
	}
	e, err := x.Node.Request(ctx, c)
	return e, cmp.Or(err, refusalError(e.Refusal))
}

// askInTime is Ask with the time limit that a stream lacks as a whole.
func askInTime[T any](
	x *replayRun, by func(context.Context, func(*state.View)) error, fn func(*state.View) T,
) (T, error) {
	ctx, cancel := context.WithTimeout(x.r.Context(), x.RequestTimeout)
	defer cancel()
	return Ask(ctx, by, fn)
}

// audit leaves out the selector's text, which may reveal message contents.
func (x *replayRun) audit(what string) {
	r := showReplay(&x.replay)
	x.Logger.Info(what, "event", "audit.replay", "user", callerOf(x.r).name, "peer", x.r.RemoteAddr,
		"address", x.replay.Source, "subscription", r.SubscriptionID, "replay", r.Name, "to", r.To, "to_id", r.ToID,
		"since", r.Since, "until", r.Until, "reasons", r.Reasons, "selector", r.Selector != "", "new_work", r.NewWork,
		"total", r.Total, "sent", r.Sent, "state", r.State)
}

func (x *replayRun) writeProgress() error {
	if time.Since(x.wrote) < replayPause {
		return nil
	}
	return x.writeLine()
}

func (x *replayRun) writeLine() error {
	x.report.Replay = showReplay(&x.replay)
	switch {
	case x.replay.ID != 0:
	case !x.planned:
		x.report.State = ReplayCounting
	case x.replay.Total == 0 && !x.request.DryRun:
		x.report.State = ReplayComplete
	default:
		x.report.State = ReplayPlanned
	}
	x.w.Header().Set("Content-Type", linesType)
	x.streaming, x.wrote = true, time.Now()
	out := &deadlineWriter{w: x.w, control: http.NewResponseController(x.w)}
	if _, err := out.Write(append(encode(&x.report), '\n')); err != nil {
		return err
	}
	return out.control.Flush()
}

// finish writes the last line, or else the error as the whole response.
func (x *replayRun) finish(err error) {
	if errors.Is(err, errAnswered) {
		return
	}
	if err != nil {
		failed, ok := errors.AsType[*StatusError](err)
		if !ok {
			failed = &StatusError{Code: http.StatusServiceUnavailable, Text: err.Error() + "; " + adviseRetry}
		}
		if !x.streaming {
			writeError(x.w, failed.Code, errors.New(failed.Text))
			return
		}
		x.report.Problem = &Problem{http.StatusText(failed.Code), failed.Code, failed.Text}
	}
	if err == nil && x.request.DryRun {
		x.report.Replay = showReplay(&x.replay)
		zone := time.FixedZone("", int(x.request.UTCOffsetSeconds))
		x.report.Advise(x.r.Context(), onBehalfOf(x.r, x.routes), x.replay.Source, &x.request, zone)
	}
	x.report.Last = true
	_ = x.writeLine() // an error means that the client has gone
}
