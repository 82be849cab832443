package admin

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/events"
)

// Process gives access to the node's settings and events. All methods are safe for concurrent use.
type Process interface {
	// Settings returns the current settings, in a new slice.
	Settings() []adminapi.Setting
	// Reload rereads the settings. On error nothing has changed.
	Reload() (adminapi.Reloaded, error)
	// BackedUp records that the node has sent a complete backup, at a time by the cluster's clock.
	BackedUp(at time.Time)
	// Events returns the recent events, oldest first, in a new slice.
	Events() []events.Event
}

func (a *api) status(w http.ResponseWriter, _ *http.Request) error {
	status := a.Node.Status()
	if a.Resources != nil {
		own := a.Resources()
		status.MemoryUsed, status.MemoryLimit = own.MemoryUsed, own.MemoryLimit
	}
	return writeJSON(w, http.StatusOK, status)
}

func (a *api) live(w http.ResponseWriter, _ *http.Request) error {
	writeHealth(w, map[string]error{"replica": a.Node.Live()})
	return nil
}

func (a *api) started(w http.ResponseWriter, _ *http.Request) error {
	writeHealth(w, map[string]error{"replica": unless(a.Node.Status().Role != "starting",
		"the node is starting, or is waiting for the other nodes to bootstrap the cluster")})
	return nil
}

// ErrStandby is the reason that /readyz gives on a standby.
var ErrStandby = errors.New("oncemq: the node is a standby; clients must connect to the active site")

func (a *api) ready(w http.ResponseWriter, r *http.Request) error {
	checks := a.Node.Ready()
	if strings.HasSuffix(r.URL.Path, "/leader") {
		checks["leader"] = unless(a.Node.Status().Role == "leader", "this node isn't the leader")
	}
	for name := range strings.SplitSeq(strings.Join(r.URL.Query()["exclude"], ","), ",") {
		if name == "standby" && errors.Is(checks["service"], ErrStandby) {
			name = "service"
		}
		delete(checks, name)
	}
	writeHealth(w, checks)
	return nil
}

func unless(ok bool, why string) error {
	if ok {
		return nil
	}
	return errors.New(why)
}

func writeHealth(w http.ResponseWriter, checks map[string]error) {
	names := slices.Sorted(maps.Keys(checks))
	var failed []string
	for _, name := range names {
		if err := checks[name]; err != nil {
			failed = append(failed, fmt.Sprintf("%s: %v", name, err))
		}
	}
	if len(failed) > 0 {
		writeError(w, http.StatusServiceUnavailable, errors.New(strings.Join(failed, "; ")))
		return
	}
	writeAs(w, http.StatusOK, adminapi.JSONType, encode(adminapi.Health{Status: "ok", Checks: names}))
}

func (a *api) metrics(w http.ResponseWriter, r *http.Request) error {
	var only *regexp.Regexp
	if strings.HasSuffix(r.URL.Path, "/detailed") {
		var err error
		if only, err = regexp.Compile(r.FormValue("queue")); err != nil {
			return badRequest(fmt.Errorf("queue: %w", err))
		}
	}
	a.Metrics(w, r, only)
	return nil
}

func (a *api) listSettings(w http.ResponseWriter, r *http.Request) error {
	return writePage(w, r, "settings", "", a.Process.Settings())
}

func (a *api) reload(w http.ResponseWriter, _ *http.Request) error {
	done, err := a.Process.Reload()
	if err != nil {
		return withStatus(http.StatusUnprocessableEntity, fmt.Errorf("nothing was reloaded: %w", err))
	}
	return writeJSON(w, http.StatusOK, done)
}

func (a *api) listEvents(w http.ResponseWriter, r *http.Request) error {
	return writePage(w, r, "events", "", a.Process.Events())
}

// goroutines writes the stack traces without argument values, which might reveal secrets.
func (a *api) goroutines(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_ = pprof.Lookup("goroutine").WriteTo(w, 1) // an error means that the client has gone
	return nil
}
