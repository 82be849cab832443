// Package logins admits external users, whose accounts are in an LDAP directory or at an OpenID Connect provider.
//
// A login runs on the goroutine of its handshake or request. It asks the source, and maps groups to roles. The
// replicated state decides what those roles permit, as it does for local users. A
// local user's name and password never reach a source. Only a source's definite answer revokes access; its failure
// makes new logins try later, and ends nothing.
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
	// Directory and Provider are nil if that source is not set up.
	Directory *directory.Directory
	Provider  *openid.Provider
	// LDAPRoles and OIDCRoles list the roles of each group, and under "*" those of every account. The groups of
	// LDAPRoles are in lower case.
	LDAPRoles, OIDCRoles map[string][]string
	// Recheck is how often the accounts of open connections and sessions are looked up again.
	Recheck  time.Duration
	Subjects directory.Subjects
	// Plain permits passwords in clear over TLS and from this machine, and NoPlain forbids them. Without either, they
	// are permitted over TLS if there is an external source or the cluster is new.
	Plain, NoPlain, NoScram bool
}

// External reports whether there is a source of external users.
func (s *Settings) External() bool { return s.Directory != nil || s.Provider != nil }

// Replica is the node's replicated state; see package replica.
type Replica interface {
	Read(ctx context.Context, fn func(*state.Machine)) error
	ReadStale(ctx context.Context, fn func(*state.Machine)) error
	Request(ctx context.Context, c command.Command) (command.Effect, error)
}

// Service handles the external logins of one node. It is safe for concurrent use. A nil Service has zero Settings, and
// leaves every login to the local users.
type Service struct {
	// Replica must be set before the first login.
	Replica Replica

	settings   func() *Settings
	logger     *slog.Logger
	ldap, oidc gate
	plain      atomic.Pointer[bool] // the final result of state.Machine.OffersPlain

	mu      sync.Mutex // guards the fields below, and the identities in holds
	lockout *auth.Lockout
	holds   map[*hold]struct{}
}

// New returns a service that follows the current result of settings. Run keeps its users up to date.
func New(settings func() *Settings, logger *slog.Logger) *Service {
	return &Service{
		settings: settings, logger: logger, ldap: newGate(), oidc: newGate(), lockout: auth.NewLockout(),
		holds: map[*hold]struct{}{},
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
	offers, _ := read(ctx, s.Replica.ReadStale, func(m *state.Machine) bool { // it fails only while the node stops
		offers, final := m.OffersPlain()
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
	// Name is ignored if Secret is an access token.
	Name   string
	Secret auth.Password
	// Lease and Renews are as in auth.Bearer.
	Lease  string
	Renews bool
	// Host is the client's address, for the lock-out.
	Host string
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

	asOf, expires time.Time
	groups        []string // those of its token
	lease         string
	refresh       auth.Password
}

// ErrLocal means that an attempt is not for an external source, so the caller must check it against the local users.
var ErrLocal = errors.New("oncemq: not an external login")

// LogIn checks an attempt, and stores the user's roles in the state. Other errors than ErrLocal wrap auth.ErrDenied
// or auth.ErrLater, and their text is for the log.
func (s *Service) LogIn(ctx context.Context, a Attempt) (Identity, error) {
	id, err := s.identify(ctx, a, &a.Secret, auth.NoTrace)
	if err == nil {
		err = s.admit(ctx, &id)
	}
	if err == nil && id.lease != "" {
		s.extend(id)
	}
	return id, err
}

// Test is LogIn without a change to the state. It skips the password if Secret is empty.
func (s *Service) Test(ctx context.Context, a Attempt, note auth.Trace) (Identity, error) {
	password := &a.Secret
	if a.Secret == "" {
		password = nil
	}
	id, err := s.identify(ctx, a, password, note)
	if err == nil {
		err = id.checkRoles()
	}
	return id, err
}

// identify chooses the source of an attempt, and asks it.
func (s *Service) identify(ctx context.Context, a Attempt, password *auth.Password, note auth.Trace) (Identity, error) {
	set := s.Settings()
	if set.Provider != nil && a.Secret.IsToken() {
		return s.verify(ctx, set, a, note)
	}
	name, err := auth.Name(a.Name)
	if set.Directory == nil || err != nil || a.Secret.IsToken() {
		return Identity{}, ErrLocal
	}
	isLocal := func(m *state.Machine) bool { _, ok := m.User(name); return ok }
	// The first look needs no majority, so that local users can log in to the console without one.
	local, err := read(ctx, s.Replica.ReadStale, isLocal)
	if !local {
		local, err = read(ctx, s.Replica.Read, isLocal)
	}
	if local || err != nil {
		return Identity{}, cmp.Or(err, ErrLocal)
	}
	name = set.Directory.Fold(strings.TrimPrefix(name, command.LDAPPrefix))
	s.mu.Lock()
	wait := s.lockout.Wait(name, a.Host, time.Now())
	s.mu.Unlock()
	if wait > 0 {
		return ldapUser(name), fmt.Errorf("%w: too many failures for this user from this host; try again in %v",
			auth.ErrLater, wait.Round(time.Millisecond))
	}
	id, err := s.find(ctx, set, name, password, note)
	s.mu.Lock()
	defer s.mu.Unlock()
	if password != nil && err == nil {
		s.lockout.Passed(name, a.Host)
	} else if password != nil && errors.Is(err, auth.ErrDenied) {
		s.lockout.Failed(name, a.Host, time.Now())
	}
	return id, err
}

func ldapUser(account string) Identity {
	return Identity{Source: "ldap", Name: command.LDAPPrefix + account, asOf: time.Now()}
}

func (s *Service) find(
	ctx context.Context, set *Settings, name string, password *auth.Password, note auth.Trace,
) (Identity, error) {
	id := ldapUser(name)
	err := s.ldap.pass(ctx, func(ctx context.Context) error {
		account, err := set.Directory.Find(ctx, name, password, note)
		if err == nil {
			for i, group := range account.Groups {
				account.Groups[i] = strings.ToLower(group)
			}
			id.Name, id.Roles = command.LDAPPrefix+account.Name, rolesOf(set.LDAPRoles, account.Groups)
		}
		return err
	})
	return id, err
}

// verify passes no gate, because a token costs no request unless its key is new, and those logins share one.
func (s *Service) verify(ctx context.Context, set *Settings, a Attempt, note auth.Trace) (Identity, error) {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	c, err := set.Provider.Verify(ctx, a.Secret, a.Renews, note)
	if err != nil {
		return Identity{Source: "oidc"}, err
	}
	return Identity{
		Source: "oidc", Name: command.OIDCPrefix + c.User, Roles: rolesOf(set.OIDCRoles, c.Groups), asOf: c.Issued,
		expires: c.Expires, lease: a.Lease, groups: c.Groups,
	}, nil
}

// read returns the result of fn, which by runs on the state. Errors wrap auth.ErrLater.
func read[T any](
	ctx context.Context, by func(context.Context, func(*state.Machine)) error, fn func(*state.Machine) T,
) (result T, err error) {
	found := make(chan T, 1) // fn may still run after ctx has ended
	if err := by(ctx, func(m *state.Machine) { found <- fn(m) }); err != nil {
		return result, fmt.Errorf("%w: %w", auth.ErrLater, err)
	}
	return <-found, nil
}
