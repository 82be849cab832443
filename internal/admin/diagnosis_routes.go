package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

func diagnosisOperations() []operation {
	view, check := named(command.PermView), diagnosing(diagnosis.check)
	return []operation{
		op("listAttention", "GET /api/v1/attention",
			"List what needs attention, the most urgent first; alarms need view on $cluster",
			viewEach, listAttention, nil, listOf{adminapi.AttentionList, attention.Concern{}}, ""),
		op("listProblems", "GET /api/v1/queues/{name}/problems",
			"List what stops the senders or messages of an address, with cures; stalls count from 10 s on",
			view, listProblems, nil, problemList{"problems", attention.Concern{}}, ""),
		op("explainQueue", "GET /api/v1/queues/{name}/why", "Explain why the messages of a queue or topic are waiting",
			view, diagnosing(diagnosis.why), nil, adminapi.Explanation{}, "kind"),
		op("explainDeadLetters", "GET /api/v1/queues/{name}/dead-letters",
			"Count dead letters by source queue, reason and description",
			named(command.PermBrowse), diagnosing(diagnosis.deadLetters), nil, adminapi.DeadLetters{},
			"selector max-messages after"),
		op("previewUserRemoval", "GET /api/v1/users/{name}/removal",
			"Show what a user owns, and whether it is the last administrator",
			viewer, diagnosing(diagnosis.userRemoval), nil, adminapi.UserRemoval{}, ""),
		op("traceMessage", "GET /api/v1/trace",
			"Find a waiting message by its ID; also needs browse on each queue that is to be searched",
			viewEach, diagnosing(diagnosis.trace), nil, adminapi.Trace{}, "message-id in after"),
		op("traceChain", "GET /api/v1/trace/chain",
			"Find a message by its ID, duplicate ID or correlation ID, also in history, and follow its transactions; "+
				"or list the messages that contain a text",
			browseEach, traceChain, nil, linesOf{adminapi.ChainLine{}}, "message-id in max-steps text since until among"),
		op("checkQueue", "GET /api/v1/queues/{name}/check", "Check a queue's depth, age and consumers",
			view, diagnosing(diagnosis.checkQueue), nil, adminapi.Finding{}, "max-depth max-age min-consumers"),
		op("checkCluster", "GET /api/v1/checks/cluster", "Check that there is a leader and that all members are up",
			viewer, check, nil, adminapi.Finding{}, ""),
		op("checkStandby", "GET /api/v1/checks/standby", "Check that all standbys are up and less than 30 s behind",
			viewer, check, nil, adminapi.Finding{}, ""),
		op("checkNode", "GET /api/v1/checks/node", "Check that this node is running and has no alarms",
			viewer, check, nil, adminapi.Finding{}, ""),
		op("checkCertificates", "GET /api/v1/checks/cert", "Check when this node's certificates expire",
			viewer, check, nil, adminapi.Finding{}, "days"),
		op("checkDisk", "GET /api/v1/checks/disk", "Check this node's free disk space",
			viewer, check, nil, adminapi.Finding{}, "min-free"),
	}
}

// diagnosis is one request for a diagnosis.
type diagnosis struct {
	by      Diagnoses
	from    adminapi.Source
	request *http.Request
	query   url.Values
	scan    adminapi.Scan
}

// diagnosing returns the handler that answers with the result of run.
func diagnosing(run func(diagnosis, context.Context) (any, error)) handler {
	return func(a *api, w http.ResponseWriter, r *http.Request) error {
		if a.Diagnoses == nil {
			return withStatus(http.StatusNotImplemented, errors.New("this server has no diagnoses"))
		}
		d := diagnosis{by: a.Diagnoses, from: onBehalfOf(r, a.routes), request: r, query: r.URL.Query()}
		// The second half of the time is for the batch that is in progress.
		d.scan = adminapi.Scan{After: d.query.Get("after"), Until: time.Now().Add(a.RequestTimeout / 2)}
		result, err := run(d, r.Context())
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, result)
	}
}

// parameter reads a query parameter into value, which it leaves alone if the parameter is absent or empty.
func parameter[T any](query url.Values, name string, parse func(string) (T, error), value *T) (err error) {
	if text := query.Get(name); text != "" {
		if *value, err = parse(text); err != nil {
			return &adminapi.StatusError{Code: http.StatusBadRequest, Text: fmt.Sprintf("%s %.60q: %v", name, text, err)}
		}
	}
	return nil
}

func (d diagnosis) why(ctx context.Context) (any, error) {
	return d.by.Why(ctx, d.from, d.query.Get("kind"), d.request.PathValue("name"))
}

func (d diagnosis) deadLetters(ctx context.Context) (any, error) {
	var limit uint64
	if err := parameter(d.query, "max-messages", input.Number, &limit); err != nil {
		return nil, err
	}
	return d.by.DeadLetters(ctx, d.from, d.request.PathValue("name"), d.query.Get("selector"), limit, d.scan)
}

func (d diagnosis) userRemoval(ctx context.Context) (any, error) {
	return d.by.UserRemoval(ctx, d.from, d.request.PathValue("name"))
}

// trace takes the ID from the query, because the audit log records paths.
func (d diagnosis) trace(ctx context.Context) (any, error) {
	id := d.query.Get("message-id")
	if id == "" {
		return nil, &adminapi.StatusError{Code: http.StatusBadRequest, Text: "the parameter message-id is required"}
	}
	return d.by.Trace(ctx, d.from, id, d.query.Get("in"), d.scan)
}

func (d diagnosis) check(ctx context.Context) (any, error) {
	c := adminapi.Check{
		Name: path.Base(d.request.Pattern), Days: adminapi.DefaultCertDays, MinFree: adminapi.DefaultMinFree,
	}
	if err := cmp.Or(
		parameter(d.query, "days", input.Number, &c.Days),
		parameter(d.query, "min-free", input.Number, &c.MinFree),
	); err != nil {
		return nil, err
	}
	return d.by.Check(ctx, d.from, c), nil
}

func (d diagnosis) checkQueue(ctx context.Context) (any, error) {
	c := adminapi.Check{Name: "queue", Queue: d.request.PathValue("name")}
	if d.query.Get("max-depth") != "" {
		c.MaxDepth = new(uint64)
	}
	if err := cmp.Or(
		parameter(d.query, "max-depth", input.Number, c.MaxDepth),
		parameter(d.query, "max-age", input.Duration, &c.MaxAge),
		parameter(d.query, "min-consumers", input.Number, &c.MinConsumers),
	); err != nil {
		return nil, err
	}
	return d.by.Check(ctx, d.from, c), nil
}
