package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/logins"
	"github.com/oncemq/oncemq/internal/transport/origin"
)

// sourceOf returns "ldap" or "oidc" for an external user, and "local" for another.
func sourceOf(u state.UserInfo) string {
	if source, _, _ := strings.Cut(u.Name, ":"); u.External {
		return source
	}
	return "local"
}

// hostOf returns the host of a request's RemoteAddr, for the lock-out.
func hostOf(peer string) string {
	address, _ := netip.ParseAddrPort(peer) // net/http has formatted it
	host, _ := origin.Of(net.TCPAddrFromAddrPort(address))
	return host
}

// credentialsOf verifies a password, an access token or a sign-on. An API token is left for resolve to check.
func (a *api) credentialsOf(r *http.Request, login adminapi.Login) (c credentials, err error) {
	attempt := logins.Attempt{Name: login.User, Secret: auth.Password(login.Password), Host: hostOf(r.RemoteAddr)}
	if login.Token != "" {
		attempt = logins.Attempt{Secret: auth.Password(login.Token)}
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.RequestTimeout)
	defer cancel()
	if login.Code != "" {
		c.external, err = a.Logins.SignOn(ctx, login.Redirect, login.Code, login.Verifier)
	} else {
		c.external, err = a.Logins.LogIn(ctx, attempt)
	}
	c.user = c.external.Name
	switch {
	case errors.Is(err, logins.ErrLocal) && login.Token != "":
		return credentials{token: login.Token}, nil
	case errors.Is(err, logins.ErrLocal):
		return a.passwordCredentials(r, login)
	case err == nil, errors.As(err, new(auth.LockedOutError)):
		return c, err
	}
	// The reason may describe the directory, so only the log gets it.
	c.failure = err
	switch {
	case errors.Is(err, auth.ErrLater):
		return c, errors.New("the login cannot be checked at the moment: try again later")
	case login.Code != "":
		return c, errWrongSignOn
	case login.Token != "":
		return c, errWrongToken
	}
	return c, errWrongLogin
}

var errWrongSignOn = errors.New("the sign-on was refused: it has expired, or your account has no role here")

// isRefusal reports whether a login has failed because of its credentials.
func isRefusal(err error) bool {
	return errors.Is(err, errWrongLogin) || errors.Is(err, errWrongToken) || errors.Is(err, errWrongSignOn)
}

// identifyExternal returns the caller for an external user that still has a role.
func identifyExternal(v *state.View, id logins.Identity) caller {
	permit := id.Permit(v)
	if permit == nil {
		return caller{}
	}
	return caller{name: id.Name, permit: permit, external: id.Source}
}

func (a *api) beginSignOn(w http.ResponseWriter, r *http.Request) error {
	var body adminapi.SignOnBody
	provider := a.Logins.Settings().Providers.ForSignOn()
	if !provider.OffersSignOn() {
		return withStatus(http.StatusNotFound, errors.New("single sign-on needs the settings oidc-issuer and oidc-client-id"))
	}
	if err := bodyOf(r, &body); err != nil || body.Redirect == "" {
		return badRequest(errors.New(`want {"redirect": "https://HOST:PORT/console/"}`))
	}
	begun, err := provider.Begin(r.Context(), body.Redirect)
	if err != nil {
		a.Logger.Warn("single sign-on could not begin", "event", "audit.refused", "source", "oidc", "peer", r.RemoteAddr,
			"error", err)
		return unavailable(errors.New("the identity provider does not answer: try again later"))
	}
	return writeJSON(w, http.StatusOK, begun)
}

func (a *api) testLogin(w http.ResponseWriter, r *http.Request) error {
	var body adminapi.LoginTestBody
	if bodyOf(r, &body) != nil { // the parser's error may quote the password
		return badRequest(errors.New(`want {"password": "..."} with a password or a token, or no body`))
	}
	t := adminapi.LoginTest{Steps: []adminapi.LoginStep{}, Result: "ok"}
	note := func(step, format string, args ...any) {
		t.Steps = append(t.Steps, adminapi.LoginStep{Step: step, Detail: fmt.Sprintf(format, args...)})
	}
	id, err := a.Logins.Test(r.Context(), logins.Attempt{
		Name: r.PathValue("name"), Secret: auth.Password(body.Password), Host: hostOf(r.RemoteAddr),
	}, note)
	if errors.Is(err, logins.ErrLocal) {
		id, err = a.testLocalLogin(r, body.Password, note)
	} else if err == nil {
		err = a.testAdmission(r.Context(), id, note)
	}
	t.Source = id.Source
	t.User = id.Name
	t.Roles = append([]string{}, id.Roles...)
	if err != nil {
		t.Result, t.Reason = "later", err.Error()
		if errors.Is(err, auth.ErrDenied) || isRefusal(err) {
			t.Result = "denied"
		}
	}
	return writeJSON(w, http.StatusOK, t)
}

func (a *api) testLocalLogin(r *http.Request, password string, note auth.Trace) (logins.Identity, error) {
	s, notFound := subjectOf(r)
	id := logins.Identity{Source: "local", Name: s.Name}
	access, err := Ask(r.Context(), a.Node.Read, asOptional(func(v *state.View) (state.AccessInfo, bool) {
		_, ok := v.User(s.Name)
		access, _ := v.Access(s)
		return access, ok
	}))
	if err != nil {
		return id, err
	} else if !access.exists {
		return id, fmt.Errorf("%w: %w among the local users; a directory account needs the setting ldap-url, and a "+
			"token oidc-issuer", auth.ErrDenied, notFound)
	}
	note("account", "a local user")
	if password != "" {
		if _, err := a.passwordCredentials(r, adminapi.Login{User: s.Name, Password: password}); err != nil {
			return id, err
		}
		note("password", "correct")
	}
	id.Roles = access.value.Roles
	return id, nil
}

// testAdmission reports what the state would make of an external user.
func (a *api) testAdmission(ctx context.Context, id logins.Identity, note auth.Trace) error {
	type facts struct {
		roles []string
		level uint32
		local bool
	}
	f, err := Ask(ctx, a.Node.Read, func(v *state.View) facts {
		level, _ := v.Level()
		_, local := v.User(id.Name)
		return facts{v.Roles(), level, local}
	})
	switch {
	case err != nil:
		return err
	case !command.ExternalUsers.In(f.level):
		return errors.New(`external users need feature level 4: upgrade all nodes, then run "oncemq cluster finalize"`)
	case f.local:
		return fmt.Errorf("%w: a local user has the name %q", auth.ErrDenied, id.Name)
	case len(id.Name) > command.MaxUserName:
		return fmt.Errorf("%w: a user's name can have %d bytes", auth.ErrDenied, command.MaxUserName)
	}
	for _, role := range id.Roles {
		if !slices.Contains(f.roles, role) {
			note("warning", `there is no role %q, so it gives no permissions; create it with "oncemq role set"`, role)
		}
	}
	return nil
}
