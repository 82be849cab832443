package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// findLeader returns the admin address of the leader among admins.
func findLeader(ctx context.Context, admins []string) (string, error) {
	var errs []error
	for _, addr := range admins {
		call, cancel := context.WithTimeout(ctx, 2*time.Second)
		st, err := adminapi.GetStatus().Do(call, adminapi.Client{Addr: addr})
		cancel()
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("admin port %s: %w", addr, err))
		case st.Role == "leader":
			return addr, nil
		}
	}
	return "", fmt.Errorf(
		"%w: --admin %v: the leader isn't among them; allowed: the comma-separated admin addresses of all nodes: %w",
		ErrConfig, admins, errors.Join(errs...))
}

// callOwnRoute calls one of the routes that this package adds to a --dev node. They are no part of the admin API.
func callOwnRoute(ctx context.Context, addr, pattern string, query url.Values, answer any) error {
	method, path, _ := strings.Cut(pattern, " ")
	return adminapi.Call(ctx, addr, method, path+"?"+query.Encode(), nil, answer)
}

// postRaw asks the leader to run the raw benchmark.
func postRaw(ctx context.Context, leader string, c Config) (res Result, err error) {
	query := url.Values{
		"writers":  {fmt.Sprint(c.Outstanding)},
		"size":     {fmt.Sprint(c.Size)},
		"duration": {c.Duration.String()},
	}
	err = callOwnRoute(ctx, leader, RawPattern, query, &res)
	if err != nil {
		err = fmt.Errorf("raw at the leader's admin port %s: %w (it needs --dev)", leader, err)
	}
	return res, err
}

// deleteQueues deletes the queues that a run used, so that the next run starts without them.
func deleteQueues(ctx context.Context, admins []string, queues ...string) error {
	var err error
	for _, queue := range queues {
		for _, addr := range admins {
			err = adminapi.DeleteQueue(queue).Run(ctx, adminapi.Client{Addr: addr})
			if err == nil || adminapi.StatusOf(err) == http.StatusNotFound {
				err = nil
				break
			}
		}
		if err != nil {
			return fmt.Errorf("deleting queue %s: %w", queue, err)
		}
	}
	return nil
}
