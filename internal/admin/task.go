package admin

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// Tasks carries out jobs that consist of many operations of the API. Package tasks implements it. Each method makes
// its requests through a client with the caller's credentials, and starts no further step after the time until. An
// error is the client's, or a *StatusError.
type Tasks interface {
	Retry(
		ctx context.Context, api adminapi.Client, queue string, want adminapi.Retry, until time.Time,
	) (adminapi.Retried, error)
	// Export returns the cluster's definitions as YAML.
	Export(ctx context.Context, api adminapi.Client) (string, error)
	Diff(ctx context.Context, api adminapi.Client, want adminapi.Definitions) (adminapi.Plan, error)
	Apply(ctx context.Context, api adminapi.Client, want adminapi.Definitions, until time.Time) (adminapi.Plan, error)
}

// task is one request for a job of Tasks.
type task struct {
	Tasks
	api     adminapi.Client
	request *http.Request
	until   time.Time
}

// running returns the handler that decodes a body for run, and answers with its result.
func running[In, Out any](run func(task, In) (Out, error)) handler {
	return func(a *api, w http.ResponseWriter, r *http.Request) error {
		var in In
		if err := bodyOf(r, &in); err != nil {
			return badRequest(err)
		}
		out, err := run(task{a.Tasks, onBehalfOf(r, a.routes), r, time.Now().Add(a.RequestTimeout / 2)}, in)
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, out)
	}
}

func retryDeadLetters(t task, want adminapi.Retry) (adminapi.Retried, error) {
	if want.Limit == 0 {
		return adminapi.Retried{},
			adminapi.BadRequest(errors.New(`want a limit above 0, as in {"reason": "rejected", "limit": 100}`))
	}
	return t.Retry(t.request.Context(), t.api, t.request.PathValue("name"), want, t.until)
}

func exportDefinitions(t task, _ struct{}) (adminapi.Definitions, error) {
	text, err := t.Export(t.request.Context(), t.api)
	return adminapi.Definitions{Text: text}, err
}

func diffDefinitions(t task, want adminapi.Definitions) (adminapi.Plan, error) {
	return t.Diff(t.request.Context(), t.api, want)
}

func applyDefinitions(t task, want adminapi.Definitions) (adminapi.Plan, error) {
	return t.Apply(t.request.Context(), t.api, want, t.until)
}
