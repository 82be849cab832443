// Package logins admits external users, whose accounts are in an LDAP directory or at an OpenID Connect provider.
//
// A login runs on the goroutine of its handshake or request. It asks the source, and maps groups to roles. The
// replicated state decides what those roles permit, as it does for local users. A local user's name and password never
// reach a source. A source's outage makes new logins try later, and ends nothing. Only the node's own requests decide
// whether there is one.
package logins

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/certs"
	"github.com/oncemq/oncemq/internal/security/directory"
	"github.com/oncemq/oncemq/internal/security/openid"
)

// Settings are a node's rules for logins. They must not be modified; a reload replaces them.
type Settings struct {
	// Directory and Providers are nil if that source is not set up.
	Directory *directory.Directory
	Providers openid.Providers
	// LDAPCAs and OIDCCAs are the CAs that those sources trust, or nil for the system's.
	LDAPCAs, OIDCCAs certs.CAs
	// LDAPRoles and OIDCRoles list the roles of each group, and under "*" those of every account. The groups of
	// LDAPRoles are results of Directory.GroupKey.
	LDAPRoles, OIDCRoles map[string][]string
	// Recheck is how often the accounts of open connections and sessions are looked up again.
	Recheck  time.Duration
	Subjects directory.Subjects
	// Plain permits passwords in clear over TLS and from this machine, and NoPlain forbids them. Without either, they
	// are permitted over TLS if there is an external source or the cluster is new.
	Plain, NoPlain, NoScram bool
}

// External reports whether there is a source of external users.
func (s *Settings) External() bool { return s.Directory != nil || s.Providers != nil }

// Replica is the node's replicated state; see package replica.
type Replica interface {
	Read(ctx context.Context, fn func(*state.View)) error
	ReadStale(ctx context.Context, fn func(*state.View)) error
	Request(ctx context.Context, c command.Command) (command.Effect, error)
	ClusterTime(t time.Time) time.Time
}

// Service handles the external logins of one node. It is safe for concurrent use. A nil Service has zero Settings, and
// leaves every login to the local users.
type Service struct {
	// Replica must be set before the first login.
	Replica Replica

	settings func() *Settings
	logger   *slog.Logger
	accounts *accounts
	signOns  gate
	storing  auth.Turns
	plain    atomic.Pointer[bool] // the final result of state.View.OffersPlain

	mu          sync.Mutex       // guards the fields below, and the identities in holds
	failures    map[string]error // the result of the latest round, by source
	ambiguities []string         // see Settings.ambiguities
	holds       map[*hold]struct{}
}

// New returns a service that follows the current result of settings. Run keeps its users up to date.
func New(settings func() *Settings, lockout *auth.Lockout, logger *slog.Logger) *Service {
	return &Service{
		settings: settings, logger: logger, accounts: newAccounts(lockout), signOns: newGate(),
		failures: map[string]error{}, holds: map[*hold]struct{}{},
	}
}

// Settings returns the current settings.
func (s *Service) Settings() *Settings {
	if s == nil {
		return &Settings{}
	}
	return s.settings()
}

// PermitsPlain reports whether a client may send its password in clear.
func (s *Service) PermitsPlain(ctx context.Context, secure, loopback bool) bool {
	switch set := s.Settings(); {
	case set.Plain:
		return secure || loopback
	case s == nil || set.NoPlain || !secure:
		return false
	case set.External():
		return true
	}
	if offers := s.plain.Load(); offers != nil {
		return *offers
	}
	offers, _ := read(ctx, s.Replica.ReadStale, func(v *state.View) bool { // it fails only while the node stops
		offers, final := v.OffersPlain()
		if final {
			s.plain.Store(&offers)
		}
		return offers
	})
	return offers
}

// CertificateNames returns the users that a verified client certificate may stand for: the one that its subject maps
// to, or else its alternative names.
func (s *Service) CertificateNames(st tls.ConnectionState) []string {
	if subjects := s.Settings().Subjects; len(subjects) > 0 && len(st.VerifiedChains) > 0 {
		if user := subjects.User(st.PeerCertificates[0]); user != "" {
			return []string{user}
		}
	}
	return certs.Names(st)
}

// Attempt is what a client presents.
type Attempt struct {
	// Name is as in auth.BearerOf if Secret is an access token.
	Name   string
	Secret auth.Password
	// Lease and Renews are as in auth.Bearer.
	Lease  string
	Renews bool
	// Host is the client's address, for the lock-out.
	Host string

	test bool // see Service.Test
}

// Identity is an external user.
type Identity struct {
	// Source is "ldap" or "oidc". It is also set after a failure.
	Source string
	// Name begins with the prefix of the source. After a failure it may be empty.
	Name  string
	Roles []string
	// Credential is set after a login with an access token, whose roles are its own. A directory account has one set of
	// roles for all of its logins, which the state keeps.
	Credential *command.Credential

	asOf    time.Time
	token   *openid.Token // nil for a directory account
	lease   string
	refresh auth.Password

	hiddenExpiry bool           // see directory.Account
	password     *auth.Password // kept only if the expiry was hidden at the login
}

// ErrLocal means that an attempt is not for an external source, so the caller must check it against the local users.
var ErrLocal = errors.New("oncemq: not an external login")

// LogIn checks an attempt, and stores the user's roles in the state. Other errors than ErrLocal wrap auth.ErrDenied
// or auth.ErrLater, and their text is for the log.
func (s *Service) LogIn(ctx context.Context, a Attempt) (Identity, error) {
	id, err := s.identify(ctx, a, auth.NoTrace)
	if err == nil {
		err = s.admit(ctx, &id)
	}
	if err == nil && id.lease != "" {
		s.extend(id)
	}
	return id, err
}

// Test is LogIn without a change to the state, and without the cache. It skips the password if Secret is empty.
func (s *Service) Test(ctx context.Context, a Attempt, note auth.Trace) (Identity, error) {
	a.test = true
	id, err := s.identify(ctx, a, note)
	if err == nil {
		err = id.checkRoles()
	}
	return id, err
}

// identify chooses the source of an attempt, and asks it.
func (s *Service) identify(ctx context.Context, a Attempt, note auth.Trace) (Identity, error) {
	set := s.Settings()
	if set.Providers != nil && a.Secret.IsToken() {
		return s.verify(ctx, set, a, note)
	}
	name, err := auth.Name(a.Name)
	if set.Directory == nil || err != nil || a.Secret.IsToken() {
		return Identity{}, ErrLocal
	}
	isLocal := func(v *state.View) bool { _, ok := v.User(name); return ok }
	// The first look needs no majority, so that local users can log in to the console without one.
	local, err := read(ctx, s.Replica.ReadStale, isLocal)
	if !local {
		local, err = read(ctx, s.Replica.Read, isLocal)
	}
	if local || err != nil {
		return Identity{}, cmp.Or(err, ErrLocal)
	}
	a.Name = directory.Fold(strings.TrimPrefix(name, command.LDAPPrefix))
	return s.accounts.logIn(ctx, set, a, note)
}

// verify passes no gate, because a token costs no request unless its key is new, and those logins share one.
func (s *Service) verify(ctx context.Context, set *Settings, a Attempt, note auth.Trace) (Identity, error) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	named := auth.BearerOf(a.Name, a.Secret)
	token, err := set.Providers.Verify(ctx, a.Secret, a.Renews || named.Renews, note)
	if err != nil {
		return Identity{Source: "oidc"}, err
	}
	id, err := set.identityOf(token, note)
	id.lease = cmp.Or(a.Lease, named.Lease)
	return id, err
}

// identityOf returns the user and the roles that a token has under these settings.
func (s *Settings) identityOf(token *openid.Token, note auth.Trace) (Identity, error) {
	c, err := s.Providers.Read(token, note)
	if err != nil {
		return Identity{Source: "oidc"}, err
	}
	id := Identity{
		Source: "oidc", Name: command.OIDCPrefix + c.User, Roles: rolesOf(s.OIDCRoles, c.Groups), asOf: token.Issued,
		token: token,
	}
	if len(id.Roles) == 0 && c.Omission != "" {
		return id, fmt.Errorf("%w: %s", auth.ErrDenied, c.Omission)
	}
	return id, nil
}

// read returns the result of fn, which by runs on the state. Errors wrap auth.ErrLater.
func read[T any](
	ctx context.Context, by func(context.Context, func(*state.View)) error, fn func(*state.View) T,
) (result T, err error) {
	found := make(chan T, 1) // fn may still run after ctx has ended
	if err := by(ctx, func(v *state.View) { found <- fn(v) }); err != nil {
		return result, fmt.Errorf("%w: %w", auth.ErrLater, err)
	}
	return <-found, nil
}
