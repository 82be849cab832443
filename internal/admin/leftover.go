package admin

import (
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

func (a *api) listLeftovers(w http.ResponseWriter, r *http.Request) error {
	show := func(l *state.LeftoverInfo) (adminapi.Leftovers, string) {
		return adminapi.Leftovers{
			User: l.User, Tokens: l.Tokens, Sessions: l.Sessions, ResendWindows: l.ResendWindows,
			Bytes: l.Bytes, Idle: l.Idle / 1000,
		}, toCluster
	}
	return listVisible(a, w, r, "leftovers", "user", (*state.View).Leftovers, show)
}

func (a *api) removeLeftovers(w http.ResponseWriter, r *http.Request) error {
	user, idle := r.PathValue("name"), adminapi.DefaultLeftoverIdle
	err := parameter(r.URL.Query(), "idle", input.Duration, &idle)
	if err == nil && idle < 0 {
		err = fmt.Errorf("idle is %s: it must not be negative", idle)
	}
	if err != nil {
		return badRequest(err)
	}
	e, err := a.change(r, &command.LeftoversRemove{User: user, IdleMillis: uint64(idle.Milliseconds())})
	if err != nil {
		return err
	}
	removed := uint64(command.DetailOf[command.Removed](e))
	return writeJSON(w, http.StatusOK, adminapi.RemovedLeftovers{User: user, Removed: removed, More: e.Pending})
}
