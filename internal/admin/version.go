package admin

import (
	"fmt"
	"net/http"
	"os/user"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// finalize raises the cluster's feature level to the highest that every member supports.
func (a *api) finalize(w http.ResponseWriter, r *http.Request) error {
	c, err := a.Members.Cluster(r.Context())
	if err != nil {
		return unavailable(fmt.Errorf("finalize: %w; retry, here or on another node", err))
	}
	version := a.Node.Status().Version
	version = version[:min(len(version), command.MaxVersion)]
	// If some member supports no higher level, one step is proposed anyway, because its refusal names that
	// member.
	target := min(max(c.Supported, c.Level+1), command.Level)
	done := adminapi.Finalized{Was: c.Level, Level: c.Level}
	for done.Level < target { // an entry raises the level by one, so that each level's migration runs
		eff, err := a.Node.Request(r.Context(), &command.Finalize{Level: done.Level + 1, Version: version})
		if err := failureOf(eff, err, adviseCheck); err != nil {
			return err
		}
		done.Level++
	}
	return writeJSON(w, http.StatusOK, done)
}

// setTime sets the cluster's wall-clock time [4.5].
func (a *api) setTime(w http.ResponseWriter, r *http.Request) error {
	var want adminapi.TimeBody
	to := a.now()
	err := bodyOf(r, &want)
	if err == nil && want.To != "" {
		to, err = time.Parse(time.RFC3339, want.To)
	}
	if err != nil || len(want.By) > command.MaxBy {
		return badRequest(fmt.Errorf(
			`want {"to": "2030-01-02T15:04:05Z", "by": NAME}, both optional, a name of at most %d bytes`, command.MaxBy))
	}
	eff, err := a.Node.Request(r.Context(), &command.SetTime{Wall: to.UnixMilli(), By: want.By})
	if err := failureOf(eff, err, adviseCheck); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, adminapi.TimeSet{
		From: time.UnixMilli(eff.Wall).UTC(), To: to.UTC().Truncate(time.Millisecond), Node: a.Node.Status().Node,
		By: want.By,
	})
}

// WhoAmI returns the name of the operating-system user who runs this process, for TimeSet.By, or "" if it is
// unknown.
func WhoAmI() string {
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.Username[:min(len(u.Username), command.MaxBy)]
}
