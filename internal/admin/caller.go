package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// caller is the authenticated sender of a request. The zero value means unauthenticated.
type caller struct {
	name   string
	permit *command.Permit
	// external is the source of an external user, and otherwise empty.
	external string
}

func (c caller) source() string { return cmp.Or(c.external, "local") }

type callerKey struct{}

func callerOf(r *http.Request) caller {
	c, _ := r.Context().Value(callerKey{}).(caller)
	return c
}

// operator is the audit log's name for a caller that uses the node's own token.
const operator = "(operator)"

// NewToken returns a token with 128 random bits for a user, or for the node itself if user is empty.
func NewToken(user string) string {
	return adminapi.TokenPrefix + base64.RawURLEncoding.EncodeToString([]byte(user)) + "." + rand.Text()
}

// identify returns the user that a token belongs to. Without a token, it returns the user that one of a client
// certificate's names refers to.
func identify(v *state.View, token string, names []string, now time.Time) caller {
	if token == "" {
		u, _ := auth.CertificateUser("", names, func(name string) (auth.User, error) {
			_, ok := v.User(name)
			return auth.User{Name: name, Exists: ok}, nil
		})
		return caller{name: u.Name, permit: v.Permit(u.Name)}
	}
	encoded, _, _ := strings.Cut(strings.TrimPrefix(token, adminapi.TokenPrefix), ".")
	name, _ := base64.RawURLEncoding.DecodeString(encoded) // an invalid name fails the hash check below
	access, _ := v.Access(command.Subject{Name: string(name)})
	sum := sha256.Sum256([]byte(token))
	if !slices.ContainsFunc(access.Tokens, func(t command.APIToken) bool {
		return subtle.ConstantTimeCompare(t.Hash[:], sum[:]) == 1 && v.TokenIsValid(t, now.UnixMilli())
	}) {
		return caller{}
	}
	return caller{name: string(name), permit: v.Permit(string(name))}
}

// authenticate finds the caller by its token, password, login session or client certificate.
func (a *api) authenticate(r *http.Request, n need) (caller, error) {
	var c credentials
	_, c.token, _ = strings.Cut(r.Header.Get("Authorization"), " ")
	if user, password, basic := r.BasicAuth(); basic || auth.Password(c.token).IsToken() {
		login := adminapi.Login{User: strings.ReplaceAll(user, adminapi.EscapedColon, ":"), Password: password}
		if !basic {
			login.Token = c.token
		}
		var err error
		if c, err = a.credentialsOf(r, login); err != nil {
			a.auditRefusal(r, "admin API login failed", c, err)
			return caller{}, err
		}
	} else if c.token == "" && r.Header.Get(CSRFHeader) != "" {
		s := a.sessions.find(r, time.Now())
		if s == nil {
			// This applies with --dev too. Otherwise a user whose session has ended would gain every
			// permission.
			return caller{}, nil
		}
		c = s.current()
	} else if r.TLS != nil {
		c.names = a.Logins.CertificateNames(*r.TLS)
	}
	return a.resolve(r, c, n)
}

// resolve finds the caller that credentials identify. For the view permission this replica's copy of the users
// is enough, so that a node without a quorum can still be monitored. Refusals (C16) and all other permissions
// need a read barrier.
func (a *api) resolve(r *http.Request, c credentials, n need) (caller, error) {
	switch all := command.BuiltinRoles[command.RoleAdmin]; {
	case c.user != "":
	case r.TLS == nil && c.token != "" && subtle.ConstantTimeCompare([]byte(c.token), []byte(a.Token)) == 1:
		return caller{name: operator, permit: all}, nil
	case a.Dev && (c.token == "" || adminapi.IsNodeToken(auth.Password(c.token))):
		// The command line may have found another node's token.
		return caller{name: command.Anonymous, permit: all}, nil
	case c.token == "" && len(c.names) == 0:
		return caller{}, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.RequestTimeout)
	defer cancel()
	lookUp := func(v *state.View) caller { return c.identify(v, a.now()) }
	if n.permission == command.PermView || n == public {
		who, err := Ask(ctx, a.Node.ReadStale, lookUp)
		if err == nil && who.name != "" && (n == public || n.metBy(who, r)) {
			return who, nil
		}
	}
	return Ask(ctx, a.Node.Read, lookUp)
}

// anyAddress replaces the address in errors about a request that names none, such as a list.
const anyAddress = "any address"

func (n need) address(r *http.Request) string {
	if n.to == toCluster {
		return toCluster
	}
	if n.to == toPattern {
		return addressesOf(r.PathValue("name"))
	}
	return cmp.Or(r.PathValue(n.to), anyAddress)
}

// grant returns what the caller must have. A history has the permissions of its address, and removing its records is
// for those who could turn it off. The state refuses whatever else a history does not allow.
func (n need) grant(r *http.Request) (command.Permission, string) {
	address, isHistory := command.CutHistory(n.address(r))
	if isHistory && n.permission == command.PermConsume {
		return command.PermManage, address
	}
	return n.permission, address
}

func (n need) metBy(c caller, r *http.Request) bool {
	if n.to == toEach {
		return c.permit.Has(n.permission)
	}
	return c.permit.Allows(n.grant(r))
}

var errUnauthenticated = errors.New("the request has no valid token, password or client certificate: " +
	"on the node's machine, use " + adminapi.TokenFile + " from its data directory, " +
	"or create an API token with oncemq token add")

// admit authenticates and authorizes a request, and returns it with the caller in its context.
func (a *api) admit(w http.ResponseWriter, r *http.Request, n need) (*http.Request, error) {
	if n == public {
		return r, nil
	}
	c, err := a.authenticate(r, n)
	a.auditLogin(r, c)
	r = r.WithContext(context.WithValue(r.Context(), callerKey{}, c))
	switch {
	case isRefusal(err):
		w.Header().Set("WWW-Authenticate", "Bearer")
		return nil, withStatus(http.StatusUnauthorized,
			fmt.Errorf("%w; an operator can see why with oncemq user test", err))
	case err != nil:
		return nil, unavailable(fmt.Errorf(
			"cannot verify your credentials now: %w; use another node, or this node's %s", err, adminapi.TokenFile))
	case c.name == "":
		a.Logger.Warn("admin API request failed authentication", "event", "audit.refused", "peer", r.RemoteAddr, "path",
			r.Pattern)
		w.Header().Set("WWW-Authenticate", "Bearer")
		return nil, withStatus(http.StatusUnauthorized, errUnauthenticated)
	case !n.metBy(c, r):
		permission, address := n.grant(r)
		return nil, a.deny(r, permission, address)
	}
	markAuthenticated(r.Context())
	return r, nil
}

// auditLogin logs the first request of an authenticated caller on each connection.
func (a *api) auditLogin(r *http.Request, c caller) {
	if c.name != "" && c.name != command.Anonymous && isNewCaller(r.Context(), c.name) {
		a.Logger.Debug("an admin API caller authenticated", "event", "audit.login", "user", c.name, "peer", r.RemoteAddr,
			"tls", r.TLS != nil, "protocol", "http", "source", c.source())
	}
}

// require checks an additional permission, such as one on an address in the body.
func (a *api) require(r *http.Request, right command.Permission, address string) error {
	if !callerOf(r).permit.Allows(right, address) {
		return a.deny(r, right, address)
	}
	return nil
}

// deny logs that the caller lacks a permission, and returns the error for it.
func (a *api) deny(r *http.Request, right command.Permission, address string) error {
	user, address := callerOf(r).name, fmt.Sprintf("%.300s", address)
	a.Logger.Warn("permission denied", "event", "audit.denied", "user", user, "permission", right.String(),
		"address", address, "peer", r.RemoteAddr)
	if address != anyAddress {
		address = strconv.Quote(address)
	}
	advice := "an operator can give it with oncemq grant set"
	if source := callerOf(r).external; source != "" {
		advice = "it needs a group to which the setting " + source + "-roles gives such a role"
	}
	return withStatus(http.StatusForbidden,
		fmt.Errorf("user %s lacks the %s permission on %s: %s", user, right, address, advice))
}

// canView reports whether the caller may see list items that belong to an address.
func (c caller) canView(address string) bool { return c.permit.Allows(command.PermView, address) }

// statusRecorder records the status of a response for the audit log.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (w *statusRecorder) WriteHeader(code int) {
	w.status = code
	w.ResponseWriter.WriteHeader(code)
}

func (w *statusRecorder) Unwrap() http.ResponseWriter { return w.ResponseWriter }
