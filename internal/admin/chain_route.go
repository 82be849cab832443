package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

const (
	// maxSearches limits the searches that run on a node at once, and so their memory. Further ones wait.
	maxSearches = 4
	// progressEvery is the time between two lines of progress.
	progressEvery = 200 * time.Millisecond
	// shortestRest is about the shortest time for which a goroutine can sleep.
	shortestRest = 2 * time.Millisecond
)

var browseEach = need{command.PermBrowse, toEach}

// chainQueryOf takes the ID from the query, because the audit log records paths.
func chainQueryOf(r *http.Request, now time.Time) (trace.Query, error) {
	who, query := callerOf(r), r.URL.Query()
	q := trace.Query{In: regexp.MustCompile(""), Reader: state.Reader{User: who.name, Permit: who.permit}}
	steps := uint64(adminapi.DefaultChainSteps)
	err := cmp.Or(parameter(query, "message-id", trace.ParseID, &q.ID), parameter(query, "in", regexp.Compile, &q.In),
		parameter(query, "max-steps", input.Number, &steps), parameter(query, "text", trace.ParseText, &q.Text))
	switch {
	case err != nil:
		return q, err
	case q.ID == nil && q.Text == nil:
		return q, errors.New("the parameter message-id is required, or else text")
	case q.ID != nil && q.Text != nil:
		return q, errors.New("give either message-id or text")
	case steps < 1 || steps > adminapi.MaxChainSteps:
		return q, fmt.Errorf("max-steps must be 1 to %d", adminapi.MaxChainSteps)
	}
	q.MaxSteps = int(steps)
	if q.Text != nil {
		err = narrowText(q.Text, query, now)
	}
	return q, err
}

func narrowText(t *trace.Text, query url.Values, now time.Time) error {
	moment := func(text string) (int64, error) { return apivalue.ParseTimeOrAge(text, now.UnixMilli()) }
	err := cmp.Or(parameter(query, "since", moment, &t.Since), parameter(query, "until", moment, &t.Until))
	among := query.Get("among")
	t.NoHistory, t.NoWaiting = among == "waiting", among == "history"
	switch {
	case among != "" && !t.NoHistory && !t.NoWaiting:
		return errors.New("among must be waiting or history")
	case t.Until != 0 && t.Until <= t.Since:
		return errors.New("since must be before until")
	}
	return err
}

// traceChain responds with lines of ChainLine.
func traceChain(a *api, w http.ResponseWriter, r *http.Request) error {
	q, err := chainQueryOf(r, a.now())
	if err != nil {
		return badRequest(err)
	}
	// One barrier is enough: every later read of this replica includes what was committed before the request.
	ctx, cancel := context.WithTimeout(r.Context(), a.RequestTimeout)
	defer cancel()
	if _, err := read(a, r.WithContext(ctx), func(*state.View) bool { return true }); err != nil {
		return err
	}
	w.Header().Set("Content-Type", adminapi.LinesType)
	s := &chainSearch{
		api: a, request: r, out: &deadlineWriter{w: w, control: http.NewResponseController(w)}, admitted: time.Now(),
	}
	if err = s.awaitTurn(); err == nil {
		defer func() { <-a.searches }()
		s.line.Chain, err = s.run(q)
	}
	if err != nil {
		status := cmp.Or(adminapi.StatusOf(err), http.StatusServiceUnavailable)
		s.line.Error = &adminapi.Problem{Title: http.StatusText(status), Status: status, Detail: err.Error()}
	}
	_ = json.NewEncoder(s.out).Encode(&s.line) // an error means that the client has gone
	return nil
}

// chainSearch is one request for a Chain.
type chainSearch struct {
	api     *api
	request *http.Request
	out     *deadlineWriter
	line    adminapi.ChainLine
	// These are the times of the last check of the credentials, the last line of progress and the last rest.
	admitted, reported, rested time.Time
}

func (s *chainSearch) run(q trace.Query) (*trace.Chain, error) {
	s.rested = time.Now()
	q.Pace, q.Wait = s.pace, s.wait
	found, err := trace.Search(s.request.Context(), s.api.Node, q)
	if err != nil {
		return nil, err
	}
	s.line.Searched, s.line.Total = found.Searched, found.Searched
	chain, err := trace.NewChain(&found, q.Reader, s)
	if err != nil {
		return nil, err
	}
	s.audit(found.Steps)
	return chain, nil
}

// Summarize implements [trace.Presenter].
func (s *chainSearch) Summarize(x *trace.Step) (summary adminapi.MessageSummary, err error) {
	a, at := s.api, &x.Located
	m := listedMessage{size: at.Size, storedAs: at.Position, Message: adminapi.Message{
		Position: at.ListedAs, Count: at.Count, Held: at.Held, Delayed: at.Delayed, Overlay: at.Overlay,
		Arrived: apivalue.Time(at.Arrived),
	}}
	err = a.withMessage(s.request.Context(), uint64(x.Incarnation), &m, func() error {
		summary = a.Codec.Summarize(x.Address, &m.Message)
		return nil
	})
	if errors.Is(err, command.ErrNoMessage) { // it has left since the search ended, which found it with this head
		m.Encoded = x.Head
		summary = a.Codec.Summarize(x.Address, &m.Message)
		summary.Bytes = int(at.Size)
		err = nil
	}
	return summary, cmp.Or(err, s.pace(s.line.Searched, s.line.Total))
}

// ShowXID implements [trace.Presenter].
func (*chainSearch) ShowXID(xid string) string { return ShowXID(xid) }

// audit logs whose messages the caller gets to see, which the request's path does not tell.
func (s *chainSearch) audit(steps []*trace.Step) {
	who, logged := callerOf(s.request), map[string]bool{}
	for _, x := range steps {
		if queue := x.StoredIn(); !logged[queue] {
			logged[queue] = true
			s.api.Logger.Info("admin API request", "event", "audit.request", "user", who.name, "peer", s.request.RemoteAddr,
				"source", who.source(), "method", http.MethodGet, "path", adminapi.Path("queues")+"/"+queue+"/messages",
				"status", http.StatusOK)
		}
	}
}

// awaitTurn takes a place in api.searches. It keeps reporting meanwhile, so that the client does not give up.
func (s *chainSearch) awaitTurn() error {
	for {
		if err := s.report(); err != nil {
			return err
		}
		select {
		case s.api.searches <- struct{}{}:
			return nil
		case <-time.After(progressEvery):
		}
	}
}

// pace rests for so long that all searches together use about half of one core.
func (s *chainSearch) pace(searched, total uint64) error {
	s.line.Searched, s.line.Total = searched, total
	if worked := time.Since(s.rested); worked >= shortestRest {
		// A long time was spent waiting for the disk or the view, and not working.
		time.Sleep(min(worked, 4*shortestRest) * time.Duration(2*len(s.api.searches)-1))
		s.rested = time.Now()
	}
	return s.report()
}

// wait fails on a node that has lost the cluster, where no job goes on.
func (s *chainSearch) wait() error {
	time.Sleep(5 * shortestRest)
	ctx, cancel := context.WithTimeout(s.request.Context(), s.api.RequestTimeout)
	defer cancel()
	return cmp.Or(s.api.Node.Read(ctx, func(*state.View) {}), s.report())
}

// report writes a line of progress if one is due. It fails if the client has gone, or has lost a permission.
func (s *chainSearch) report() error {
	if err := cmp.Or(s.request.Context().Err(), s.readmit()); err != nil || time.Since(s.reported) < progressEvery {
		return err
	}
	s.reported = time.Now()
	if err := json.NewEncoder(s.out).Encode(&s.line); err != nil {
		return err
	}
	return s.out.control.Flush()
}

// readmit checks the credentials again once they are older than those of any ordinary request can be.
func (s *chainSearch) readmit() error {
	if time.Since(s.admitted) < s.api.RequestTimeout {
		return nil
	}
	s.admitted = time.Now()
	now, err := s.api.authenticate(s.request, browseEach)
	if err != nil && !isRefusal(err) {
		return err
	}
	lost := func(g command.Grant) bool { return !now.permit.Includes(command.Level, g) }
	if slices.ContainsFunc(callerOf(s.request).permit.Grants, lost) {
		return &adminapi.StatusError{
			Code: http.StatusConflict, Text: "your permissions have changed during the search; repeat it",
		}
	}
	return nil
}
