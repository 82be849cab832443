// Package diagnose explains the state of a broker: why messages wait, why they were dead-lettered, where a message is,
// and whether a node, a queue or the cluster is healthy.
//
// It reads only through an [adminapi.Source], and changes nothing. A node runs it to answer the diagnosis routes of the
// admin API. The command line runs it against a remote node, so its commands fail over in the middle of a scan, and can
// report a node that is down.
package diagnose

import (
	"context"
	"net/http"
	"net/url"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// Service implements [admin.Diagnoses] and [admin.Codec]. It has no state.
type Service struct{}

func get[T any](ctx context.Context, from adminapi.Source, path string) (answer T, err error) {
	err = from.Call(ctx, http.MethodGet, path, nil, &answer)
	return answer, err
}

// list returns all items of the API's list name that meet the conditions.
func list[T any](ctx context.Context, from adminapi.Source, name string, where ...string) ([]T, error) {
	all, _, err := adminapi.List[T](ctx, from, adminapi.Path(name), name, url.Values{"where": where})
	return all, err
}
