package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// RawPattern is the route of RawHandler on the admin port of a --dev node.
const RawPattern = "POST /api/v1/bench/raw"

// RawWriter proposes one record body and waits until it is applied at this node.
type RawWriter interface {
	Write(ctx context.Context, body []byte) error
}

// writerFunc adapts a function to RawWriter.
type writerFunc func(context.Context, []byte) error

func (f writerFunc) Write(ctx context.Context, body []byte) error { return f(ctx, body) }

// Routes returns the handlers that the benchmarks need inside a node. It is a node.DevRoutes.
func Routes(
	newWriter func() func(context.Context, []byte) error, jobs func(context.Context) (int, error), report func() string,
) map[string]http.Handler {
	return map[string]http.Handler{
		RawPattern:   RawHandler(func() RawWriter { return writerFunc(newWriter()) }),
		UsagePattern: UsageHandler(jobs, report),
	}
}

// RawHandler runs the raw benchmark inside the node. For `duration`, each of `writers` goroutines proposes a
// command of `size` bytes, waits until it is applied, and repeats. The commands take the production path
// through packing, replication, fsync, decoding and apply. They name a connection that does not exist, so they
// change nothing in the state.
func RawHandler(writer func() RawWriter) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		res, err := runRaw(r, writer)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			json.NewEncoder(w).Encode(map[string]string{"error": err.Error()})
			return
		}
		json.NewEncoder(w).Encode(res)
	})
}

func runRaw(r *http.Request, writer func() RawWriter) (Result, error) {
	writers, err := queryInt(r, "writers", 1, 4096)
	if err != nil {
		return Result{}, err
	}
	size, err := queryInt(r, "size", 0, 200_000)
	if err != nil {
		return Result{}, err
	}
	over, err := time.ParseDuration(r.URL.Query().Get("duration"))
	if err != nil || over <= 0 || over > 10*time.Minute {
		return Result{}, fmt.Errorf("duration %q: allowed: up to 10m", r.URL.Query().Get("duration"))
	}
	body := command.Append(nil, &command.Send{Message: Body(size)})
	return Config{Duration: over}.Measure(r.Context(), fmt.Sprintf("raw %d", writers), writers, func(int) (Op, error) {
		w := writer()
		return func(ctx context.Context) error { return w.Write(ctx, bytes.Clone(body)) }, nil
	})
}

func queryInt(r *http.Request, name string, low, high int) (int, error) {
	n, err := strconv.Atoi(r.URL.Query().Get(name))
	if err != nil || n < low || n > high {
		return 0, fmt.Errorf("%s %q: allowed: %d to %d", name, r.URL.Query().Get(name), low, high)
	}
	return n, nil
}
