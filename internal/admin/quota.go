package admin

import (
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

func showUsage(u state.Usage, q command.Quotas) adminapi.Usage {
	shown := adminapi.Usage{Connections: u.Connections, Queues: u.Queues, LeftoverBytes: u.LeftoverBytes}
	if q.StoredBytes != 0 {
		shown.StoredBytes = &u.StoredBytes
	}
	if q.SendRate != 0 {
		shown.SendRate = &u.SendRate
	}
	return shown
}

// withQuotas returns the caller's name if it has quotas, which implies feature level 3, and "" otherwise.
func (c caller) withQuotas() string {
	if c.permit.Limits.Quotas == (command.Quotas{}) {
		return ""
	}
	return c.name
}

// creator returns the user whose quota a new address counts against. It returns "" for the node's own token,
// and below feature level 3.
func (a *api) creator(r *http.Request) (user string, err error) {
	c := callerOf(r)
	if c.permit == command.BuiltinRoles[command.RoleAdmin] { // a user's permit is always its own copy
		return "", nil
	}
	return read(a, r, func(v *state.View) string {
		if level, _ := v.Level(); !command.RecordedCreators.In(level) {
			return ""
		}
		return c.name
	})
}

// awaitSendRate holds a send back while its caller is ahead of its send rate. If that would take most of the request's
// time, it fails with 429.
func (a *api) awaitSendRate(w http.ResponseWriter, r *http.Request) error {
	c := callerOf(r)
	if c.permit.Limits.SendRate == 0 {
		return nil
	}
	giveUp := time.Now().Add(a.RequestTimeout / 2)
	for {
		ahead, err := read(a, r, func(v *state.View) time.Duration {
			return time.Duration(v.SendsAhead(c.name, a.now().UnixMilli()))
		})
		if err != nil || ahead == 0 {
			return err
		}
		if ahead > time.Until(giveUp) {
			seconds := int(math.Ceil(ahead.Seconds()))
			w.Header().Set("Retry-After", strconv.Itoa(seconds))
			return withStatus(http.StatusTooManyRequests, fmt.Errorf("user %q is ahead of its quota send-rate=%d, and "+
				"the message was not stored: send it again in %d s", c.name, c.permit.Limits.SendRate, seconds))
		}
		select {
		case <-time.After(ahead):
		case <-r.Context().Done(): // the next read reports it
		}
	}
}
