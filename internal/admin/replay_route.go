package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/replay"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// maxReplayRuns limits the requests for replays that a node serves at once, because each may take some MiB.
const maxReplayRuns = 16

func replayOperations() []operation {
	return []operation{
		op("listReplays", "GET /api/v1/queues/{name}/replays", "List the replays from a history; also needs browse",
			named(command.PermManage), (*api).listReplays, nil, listOf{"replays", replay.Replay{}}, ""),
		op("replayMessages", "POST /api/v1/queues/{name}/replays",
			"Begin or continue a replay from history, with lines of progress; also needs browse, and send on the destination",
			named(command.PermManage), (*api).replay, adminapi.ReplayRequest{}, linesOf{adminapi.ReplayReport{}}, ""),
	}
}

func (a *api) listReplays(w http.ResponseWriter, r *http.Request) error {
	source := r.PathValue("name")
	if err := a.require(r, command.PermBrowse, source); err != nil { // a selector may reveal message contents
		return err
	}
	all, err := read(a, r, func(v *state.View) []state.ReplayInfo { return v.Replays(source) })
	if err != nil {
		return err
	}
	return writePage(w, r, "replays", "began", showAll(all, replay.Show))
}

// replay responds with lines of ReplayReport. The replay stops when the request ends.
func (a *api) replay(w http.ResponseWriter, r *http.Request) error {
	var body adminapi.ReplayRequest
	source := r.PathValue("name")
	r.Body = http.MaxBytesReader(w, r.Body, smallBody)
	err := bodyOf(r, &body)
	request := replay.Request(body)
	wanted, invalid := request.Parse(source, a.now().UnixMilli())
	if err = cmp.Or(err, invalid); err != nil {
		return badRequest(err)
	}
	if err := a.require(r, command.PermBrowse, source); err != nil {
		return err
	}
	defer a.replayRuns.Add(-1)
	if a.replayRuns.Add(1) > maxReplayRuns {
		return unavailable(fmt.Errorf("this node runs %d replays; %s", maxReplayRuns, adviseRetry))
	}
	who := callerOf(r)
	x := &replayCall{api: a, w: w, r: r, source: source}
	report, err := replay.Run(r.Context(), request, wanted, replay.Config{
		Node: a.Node, Timeout: a.RequestTimeout, Caller: x, Reader: state.Reader{User: who.name, Permit: who.permit},
	})
	if err == nil && request.DryRun {
		zone := time.FixedZone("", int(request.UTCOffsetSeconds))
		unread := func(queue string) string { return adminapi.UnreadWarning(r.Context(), onBehalfOf(r, a.routes), queue) }
		report.Advise(source, &request, zone, unread)
	}
	return x.finish(report, err)
}

// replayCall is the [replay.Caller] of one HTTP request.
type replayCall struct {
	api    *api
	w      http.ResponseWriter
	r      *http.Request
	source string
	// Until streaming is set, errors get their own status.
	streaming bool
}

func (x *replayCall) Authorize(to string) error {
	if x.streaming {
		return nil
	}
	return x.api.require(x.r, command.PermSend, to)
}

func (x *replayCall) Reauthorize(to string) (quotaUser string, err error) {
	who, err := x.api.authenticate(x.r, named(command.PermManage))
	if err != nil && !isRefusal(err) {
		return "", err
	}
	if who.name == "" || !who.permit.Allows(command.PermManage, x.source) ||
		!who.permit.Allows(command.PermBrowse, x.source) || !who.permit.Allows(command.PermSend, to) {
		text := fmt.Sprintf("user %s has lost its login, or a permission that the replay needs", callerOf(x.r).name)
		return "", &adminapi.StatusError{Code: http.StatusForbidden, Text: text}
	}
	return who.withQuotas(), nil
}

// Audit leaves out the selector's text, which may reveal message contents.
func (x *replayCall) Audit(what string, r replay.Replay) {
	x.api.Logger.Info(what, "event", "audit.replay", "user", callerOf(x.r).name, "peer", x.r.RemoteAddr,
		"address", x.source, "subscription", r.SubscriptionID, "replay", r.Name, "to", r.To, "to_id", r.ToID,
		"since", r.Since, "until", r.Until, "reasons", r.Reasons, "selector", r.Selector != "", "new_work", r.NewWork,
		"total", r.Total, "sent", r.Sent, "state", r.State)
}

func (x *replayCall) Progress(report replay.Report) error {
	return x.writeLine(&adminapi.ReplayReport{Report: report})
}

func (x *replayCall) writeLine(line *adminapi.ReplayReport) error {
	x.w.Header().Set("Content-Type", adminapi.LinesType)
	x.streaming = true
	out := &deadlineWriter{w: x.w, control: http.NewResponseController(x.w)}
	if _, err := out.Write(append(encode(line), '\n')); err != nil {
		return err
	}
	return out.control.Flush()
}

// finish writes the last line, or returns the error if no line has been written.
func (x *replayCall) finish(report replay.Report, err error) error {
	line := &adminapi.ReplayReport{Report: report, Last: true}
	if err != nil {
		failed := replayFailure(err)
		if !x.streaming {
			return failed
		}
		line.Problem = &adminapi.Problem{Title: http.StatusText(failed.Code), Status: failed.Code, Detail: failed.Text}
	}
	_ = x.writeLine(line) // an error means that the client has gone
	return nil
}

func replayFailure(err error) *adminapi.StatusError {
	if failed, ok := errors.AsType[*adminapi.StatusError](err); ok {
		return failed
	}
	if refused, ok := errors.AsType[*replay.RefusedError](err); ok {
		return &adminapi.StatusError{Code: refusalStatus(refused.Refusal), Text: refused.Error()}
	}
	if errors.Is(err, replay.ErrEmptying) {
		return &adminapi.StatusError{Code: http.StatusServiceUnavailable, Text: err.Error()}
	}
	return &adminapi.StatusError{Code: http.StatusServiceUnavailable, Text: err.Error() + "; " + adviseRetry}
}
