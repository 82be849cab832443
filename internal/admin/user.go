package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// Users manages the cluster's users. All methods are safe for concurrent use.
type Users interface {
	// PutUser creates a user or changes its password, according to rule. A refusal is returned in the effect.
	// An error that wraps auth.ErrName or auth.ErrPassword means invalid input; any other means that there was
	// no result.
	PutUser(ctx context.Context, rule command.UserRule, name string, s Secret) (command.Effect, error)
	// DeleteUser deletes a user and closes its connections.
	DeleteUser(ctx context.Context, name string) (command.Effect, error)
}

// Secret is a user's new password.
type Secret struct {
	// Password is nil for a user who logs in only with a certificate or a token.
	Password *auth.Password
	// Digest enables or disables Open MQ's digest login. Nil leaves it as it is, which is off for a new user.
	Digest *bool
	// RetainCurrent lets the password that this one replaces log in too.
	RetainCurrent bool
}

func (a *api) listUsers(w http.ResponseWriter, r *http.Request) error {
	return stateList[adminapi.User, adminapi.User]{
		key: "users", page: usersPage, show: func(u *adminapi.User) (adminapi.User, string) { return *u, toCluster },
	}.write(a, w, r)
}

func usersPage(v *state.View, p state.Page, now int64) (users []adminapi.User, total int) {
	infos, total := v.UsersPage(p, now)
	for _, info := range infos {
		x, _ := v.Access(command.Subject{Name: info.Name})
		u := adminapi.User{
			Name: info.Name, Password: !info.Keys.None(), Changed: apivalue.Time(info.Changed),
			Access: adminapi.ShowAccess(&x.Access),
		}
		u.Digest, u.OldPassword = info.Keys.HasDigest(), info.Keys.Retains()
		u.Source = sourceOf(info)
		u.Usage = showUsage(v.Usage(info.Name, now), x.Limits.Quotas)
		for _, t := range x.Tokens {
			u.Tokens = append(u.Tokens, adminapi.Token{Name: t.Name, Expires: apivalue.Time(v.TokenExpiry(t))})
		}
		users = append(users, u)
	}
	return users, total
}

func (a *api) putUser(w http.ResponseWriter, r *http.Request) error {
	typed := r.PathValue("name")
	exists := func(v *state.View) bool { _, ok := v.User(typed); return ok }
	if err := a.checkNewName(r, typed, exists); err != nil {
		return err
	}
	inherit := false
	if err := parameter(r.URL.Query(), "inherit", input.Bool, &inherit); err != nil {
		return badRequest(err)
	}
	// Only a user that exists can acquire something by itself, so this needs no step of the log.
	if name, err := auth.Name(r.PathValue("name")); err == nil && !inherit {
		inherited, err := read(a, r, func(v *state.View) error { return checkNoInheritance(v, name) })
		if err = cmp.Or(err, inherited); err != nil {
			return err
		}
	}
	return a.setPassword(w, r, command.UserNew)
}

// checkNoInheritance refuses to create a user who would get the belongings of a deleted one.
func checkNoInheritance(v *state.View, name string) error {
	if _, exists := v.Access(command.Subject{Name: name}); exists {
		return nil
	}
	subscriptions, routes, transactions := v.Belongings(name)
	schedules := v.SchedulesOwnedBy(name)
	if subscriptions+routes+schedules+transactions == 0 {
		return nil
	}
	return withStatus(http.StatusConflict, fmt.Errorf("a new user %s would inherit what is left under that name "+
		"(subscriptions: %d, routes: %d, schedules: %d, two-phase transactions: %d): hand that over or remove it "+
		"(oncemq sub transfer, route set --owner, schedule set --owner, tx ls), or accept it with oncemq user add --inherit",
		name, subscriptions, routes, schedules, transactions))
}

func (a *api) changePassword(w http.ResponseWriter, r *http.Request) error {
	return a.setPassword(w, r, command.UserChange)
}

func (a *api) setPassword(w http.ResponseWriter, r *http.Request, rule command.UserRule) error {
	secret, err := secretOf(r)
	if err != nil {
		return badRequest(err)
	}
	name := r.PathValue("name")
	e, err := a.Users.PutUser(r.Context(), rule, name, secret)
	if e.Refusal != nil && e.Refusal.Condition == command.CondPrecondition {
		if conditional(r) {
			return withStatus(http.StatusPreconditionFailed, errors.New(e.Refusal.Description))
		}
		rule = command.UserChange
		e, err = a.Users.PutUser(r.Context(), rule, name, secret)
	}
	if err := failureOf(e, err, adviseCheck); err != nil {
		return err
	}
	return writeJSON(w, putStatus(rule == command.UserChange), adminapi.Done{
		Name: name, Existed: rule == command.UserChange,
	})
}

func discardOldPassword(a *api, w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	e, err := a.Users.PutUser(r.Context(), command.UserDiscardOld, name, Secret{})
	if err := failureOf(e, err, adviseRetry); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: name, Existed: true})
}

func (a *api) deleteUser(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	e, err := a.Users.DeleteUser(r.Context(), name)
	if err := failureOf(e, err, adviseRetry); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: name, Existed: true})
}

// errBody never quotes the request, because that contains a password.
var errBody = errors.New(`the body must be {"password": "..."} with Content-Type application/json; {"password": ` +
	`null} means that the user has no password; with a password, ` +
	`"openmq_digest" and "retain_current" may be true or false`)

// secretOf parses the body of a request that sets a password.
func secretOf(r *http.Request) (s Secret, err error) {
	const longest = 4 << 10
	text, err := io.ReadAll(io.LimitReader(r.Body, longest+1))
	if err != nil || len(text) > longest || r.Header.Get("Content-Type") != "application/json" {
		return s, errBody
	}
	// A map tells a missing or misspelt key from an explicit null, which means "no password".
	var fields map[string]json.RawMessage
	if json.Unmarshal(text, &fields) != nil {
		return s, errBody
	}
	if digest, ok := fields["openmq_digest"]; ok && json.Unmarshal(digest, &s.Digest) == nil {
		delete(fields, "openmq_digest")
	}
	if retain, ok := fields["retain_current"]; ok && json.Unmarshal(retain, &s.RetainCurrent) == nil {
		delete(fields, "retain_current")
	}
	var password *string
	if len(fields) != 1 || json.Unmarshal(fields["password"], &password) != nil {
		return s, errBody
	}
	if password != nil {
		s.Password = new(auth.Password(*password))
	} else if s.RetainCurrent || (s.Digest != nil && *s.Digest) {
		return s, errBody
	}
	return s, nil
}
