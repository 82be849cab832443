package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/replay"
)

// ReplayRequest is a [replay.Request] under its name in the OpenAPI document.
type ReplayRequest replay.Request

// ReplayReport is one line of the response to a ReplayRequest.
type ReplayReport struct {
	replay.Report
	// Last marks the last line, which has a Problem if the request has failed.
	Last    bool     `json:"last,omitempty"`
	Problem *Problem `json:"problem,omitempty"`
}

// Replay makes one request for a replay from the history of source, and calls progress for each line of the response.
// It returns the latest line, also with an error. After any error it is safe to repeat the request.
func (c Client) Replay(
	ctx context.Context, source string, request ReplayRequest, progress func(ReplayReport),
) (latest ReplayReport, err error) {
	resp, err := ReplayMessages(source, request).Open(ctx, c)
	if err != nil {
		return latest, err
	}
	defer func() { _ = resp.Body.Close() }() // it is only read
	for lines := json.NewDecoder(resp.Body); !latest.Last && err == nil; {
		var line ReplayReport
		if err = lines.Decode(&line); err == nil {
			latest = line
			progress(line)
		}
	}
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("reading the progress of the replay: %w", io.ErrUnexpectedEOF)
	}
	if p := latest.Problem; p != nil {
		err = &StatusError{Code: p.Status, Text: p.Detail}
	}
	if err != nil && c.Failover != nil {
		c.Failover.setCurrent(nil)
	}
	return latest, err
}

// UnreadWarning returns a sentence if a queue has no consumers and a route moves its messages on, because moved and
// replayed messages take no routes. It returns "" otherwise, or if the node hides the queue.
func UnreadWarning(ctx context.Context, from Source, queue string) string {
	routes, err := ListRoutes().With(Is(&FieldsOf[Route]().From, queue)).All(ctx, from)
	at := slices.IndexFunc(routes, func(r Route) bool { return !r.Copy })
	if err != nil || at < 0 {
		return ""
	}
	q, err := GetQueue(queue).Do(ctx, from)
	if err != nil || q.Kind != KindQueue || q.Consumers > 0 {
		return ""
	}
	return fmt.Sprintf("nobody reads %q: route %s moves what is sent there to %q, but these messages take no routes "+
		"and stay in %[1]q", queue, routes[at].Name, routes[at].To)
}
