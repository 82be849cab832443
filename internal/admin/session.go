package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
)

var (
	errWrongLogin = errors.New("wrong user name or password")
	errWrongToken = errors.New("the token is not valid: it is mistyped, expired or revoked")
)

// passwordCredentials verifies a password. Without a leader it uses this replica's copy of the user, so that an
// operator can log in during an outage. Anything but viewing is verified again after a read barrier.
func (a *api) passwordCredentials(r *http.Request, login adminapi.Login) (credentials, error) {
	name, err := auth.Name(login.User)
	if err != nil {
		return credentials{}, errWrongLogin
	}
	lookUp := func(v *state.View) auth.User {
		if u, ok := v.User(name); ok && !u.Keys.None() {
			return auth.User{Name: name, Keys: u.Keys, Exists: true}
		}
		return auth.Unknown(v.UserSeed(), name)
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.RequestTimeout/4)
	defer cancel()
	u, noBarrier := Ask(ctx, a.Node.Read, lookUp)
	if noBarrier != nil {
		if u, err = Ask(r.Context(), a.Node.ReadStale, lookUp); err != nil {
			return credentials{}, err
		}
	}
	err = a.passwords.Check(r.Context(), &u, auth.Password(login.Password), hostOf(r.RemoteAddr))
	if errors.Is(err, auth.ErrDenied) {
		err = errWrongLogin
	}
	if errors.Is(err, errWrongLogin) && noBarrier != nil {
		err = errors.New("this node does not know that user and password, and cannot ask the cluster for recent changes")
	}
	return credentials{user: name, proved: u.Proved}, err
}

// verifyLogin returns the credentials of a login and the caller that they identify.
func (a *api) verifyLogin(r *http.Request, login adminapi.Login) (c credentials, who caller, err error) {
	login.Token = strings.TrimSpace(login.Token)
	if c, err = a.credentialsOf(r, login); err != nil {
		return c, who, err
	}
	if who, err = a.resolve(r, c, public); err == nil && who.name == "" {
		err = errWrongToken
	}
	return c, who, err
}

func (a *api) logIn(w http.ResponseWriter, r *http.Request) error {
	var login adminapi.Login
	// The parser's error is left out, because it may quote the password.
	if err := bodyOf(r, &login); err != nil || (login.User+login.Code == "") == (strings.TrimSpace(login.Token) == "") {
		return badRequest(errors.New(
			`want {"user": "...", "password": "..."} or {"token": "..."}, with Content-Type application/json`))
	}
	c, who, err := a.verifyLogin(r, login)
	wait, locked := errors.AsType[auth.LockedOutError](err)
	switch {
	case locked:
		a.auditRefusal(r, "console login failed", c, err)
		w.Header().Set("Retry-After", strconv.Itoa(wait.Seconds()))
		return withStatus(http.StatusTooManyRequests, err)
	case isRefusal(err):
		a.auditRefusal(r, "console login failed", c, err)
		return withStatus(http.StatusUnauthorized, err)
	case err != nil:
		a.auditRefusal(r, "console login could not be verified", c, err)
		return unavailable(fmt.Errorf("cannot verify your credentials now: %w", err))
	default:
		identity := a.identityOf(who, "")
		var cookie string
		cookie, identity.CSRF = a.sessions.open(who.name, c, time.Now())
		setSessionCookie(w, r, cookie)
		a.Logger.Info("console login", "event", "audit.session", "user", who.name, "peer", r.RemoteAddr,
			"source", who.source())
		return writeJSON(w, http.StatusOK, identity)
	}
}

func (a *api) auditRefusal(r *http.Request, what string, c credentials, err error) {
	a.Logger.Warn(what, "event", "audit.refused", "user", c.user, "source", cmp.Or(c.external.Source, "local"),
		"peer", r.RemoteAddr, "error", cmp.Or(c.failure, err))
}

func (a *api) logOut(w http.ResponseWriter, r *http.Request) error {
	if s := a.sessions.find(r, time.Now()); s != nil {
		a.sessions.close(s)
		setSessionCookie(w, r, "")
		a.Logger.Info("console logout", "event", "audit.session", "user", s.owner, "peer", r.RemoteAddr)
	}
	return writeJSON(w, http.StatusOK, a.identityOf(caller{}, ""))
}

func (a *api) showIdentity(w http.ResponseWriter, r *http.Request) error {
	who, err := a.authenticate(r, public)
	a.auditLogin(r, who)
	if err != nil && !isRefusal(err) {
		return unavailable(fmt.Errorf("cannot verify your credentials now: %w", err))
	}
	return writeJSON(w, http.StatusOK, a.identityOf(who, r.URL.Query().Get("address")))
}

func (a *api) identityOf(who caller, address string) adminapi.Identity {
	permissions := func(has func(command.Permission) bool) []string {
		names := []string{}
		for right := command.PermSend; right <= command.PermView; right <<= 1 {
			if has(right) {
				names = append(names, right.String())
			}
		}
		return names
	}
	return adminapi.Identity{
		User: who.name, Dev: a.Dev, AnyPermissions: permissions(who.permit.Has),
		SignOn:             a.Logins.Settings().Providers.ForSignOn().OffersSignOn(),
		ClusterPermissions: permissions(func(x command.Permission) bool { return who.permit.Allows(x, toCluster) }),
		Permissions: permissions(func(x command.Permission) bool {
			return address != "" &&
				who.permit.Allows(x, address)
		}),
	}
}
