package logins

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// maxRechecks limits the concurrent look-ups of a round. They pass no gate, which logins could fill.
const maxRechecks = 4

const hiddenExpiryAlarm = "the directory does not show when accounts expire, so each recheck sends their passwords " +
	"again: replicate accountExpires to the global catalog or use port 636, and let ldap-bind-dn read it"

// hold is an open connection or console session of an external user, or of a local user with a password.
type hold struct {
	Identity
	end func(reason string)
	// overdue is set if a round has found the token expired although the provider was up.
	overdue bool
	// proved is the password of a local user.
	proved auth.PasswordID
}

// Hold watches a connection or session until ctx ends. If its account is disabled, it loses its last role or its token
// expires, Hold calls end once, on another goroutine. end must not block. The result returns the login as it is now,
// because a single sign-on gets new roles with each new token.
func (s *Service) Hold(ctx context.Context, id Identity, end func(reason string)) (current func() Identity) {
	h := &hold{Identity: id, end: end}
	s.keep(ctx, h)
	return func() Identity {
		s.mu.Lock()
		defer s.mu.Unlock()
		return h.Identity
	}
}

// keep holds h until ctx ends.
func (s *Service) keep(ctx context.Context, h *hold) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds[h] = struct{}{}
	context.AfterFunc(ctx, func() { s.release(h) })
}

// release reports whether h was still held.
func (s *Service) release(h *hold) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, held := s.holds[h]
	delete(s.holds, h)
	return held
}

func (s *Service) revoke(h *hold, reason string) {
	if s.release(h) {
		s.logger.Info("a user's login has ended", "event", "audit.revoked", "user", h.Name, "source", h.Source,
			"reason", reason)
		h.end(reason)
	}
}

// each calls visit for the holds of a source, with s.mu held.
func (s *Service) each(source string, visit func(*hold)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h := range s.holds {
		if h.Source == source {
			visit(h)
		}
	}
}

// extend gives the connections with the same user and lease the expiry of a newer token. A connection's roles cannot
// change, so it ends those whose roles differ.
func (s *Service) extend(id Identity) {
	var changed []*hold
	s.each(id.Source, func(h *hold) {
		switch {
		case h.Name != id.Name || h.lease != id.lease:
		case !slices.Equal(h.Roles, id.Roles):
			changed = append(changed, h)
		case id.token.Expires.After(h.token.Expires):
			h.adopt(id)
		}
	})
	for _, h := range changed {
		s.revoke(h, "the new access token gives other roles: connect again")
	}
}

// adopt replaces the hold's token. The caller holds Service.mu.
func (h *hold) adopt(id Identity) {
	h.Roles = id.Roles
	h.token = id.token
	h.overdue = false
}

// recheckAccounts looks up each directory user that has a hold. It returns one of the failures.
func (s *Service) recheckAccounts(ctx context.Context) error {
	users := map[string][]*hold{}
	s.each("ldap", func(h *hold) { users[h.Name] = append(users[h.Name], h) })
	return inParallel(slices.Collect(maps.Keys(users)), maxRechecks, func(name string) error {
		err := s.recheckAccount(ctx, name, users[name])
		if !errors.Is(err, auth.ErrDenied) {
			return err
		}
		for _, h := range users[name] {
			s.revoke(h, "the account is gone, is disabled or has no roles")
		}
		return nil
	})
}

// inParallel calls work for all items, for at most limit at a time. It returns one of the failures.
func inParallel[T any](items []T, limit int, work func(T) error) error {
	var running sync.WaitGroup
	slots := make(chan struct{}, limit)
	failures := make([]error, len(items))
	for i, item := range items {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			failures[i] = work(item)
		})
	}
	running.Wait()
	return cmp.Or(failures...)
}

func (s *Service) recheckAccount(ctx context.Context, name string, holds []*hold) error {
	set := s.Settings()
	if set.Directory == nil {
		return auth.ErrDenied
	}
	ctx, cancel := context.WithTimeout(ctx, 2*sourceTimeout)
	defer cancel()
	id, err := set.lookUp(ctx, strings.TrimPrefix(name, command.LDAPPrefix), nil, auth.NoTrace)
	if errors.Is(err, auth.ErrLater) {
		return err
	}
	s.mu.Lock()
	for _, h := range holds {
		h.hiddenExpiry = id.hiddenExpiry
	}
	s.mu.Unlock()
	if id.Name != name { // the account was renamed
		id.Name, id.Roles = name, nil
	}
	if id.checkRoles() != nil {
		s.accounts.expireResults()
	}
	if err := s.admit(ctx, &id); err != nil || !id.hiddenExpiry {
		return err
	}
	return s.recheckPasswords(ctx, set, name, holds)
}

// recheckPasswords ends the holds whose password the directory now refuses. If an account's expiry is hidden, only a
// bind shows it.
func (s *Service) recheckPasswords(ctx context.Context, set *Settings, name string, holds []*hold) error {
	byPassword := map[auth.Password][]*hold{}
	for _, h := range holds {
		if h.password == nil { // the expiry was visible at its login
			s.accounts.expireResults()
			s.revoke(h, "the directory no longer shows whether the account has expired: connect again")
			continue
		}
		byPassword[*h.password] = append(byPassword[*h.password], h)
	}
	var failure error
	for password, holds := range byPassword {
		_, err := set.lookUp(ctx, strings.TrimPrefix(name, command.LDAPPrefix), &password, auth.NoTrace)
		if !errors.Is(err, auth.ErrDenied) {
			failure = cmp.Or(failure, err)
			continue
		}
		s.accounts.expireResults()
		for _, h := range holds {
			s.revoke(h, "the account has expired, or the directory no longer accepts its password")
		}
	}
	return failure
}

// recheckTokens fetches the providers' keys, which also shows whether they are up. For those that are, it renews the
// expired tokens of single sign-ons, and ends the other holds whose token had already expired in the round before.
func (s *Service) recheckTokens(ctx context.Context, set *Settings) error {
	s.remap()
	err := set.Providers.Probe(ctx)
	var renewable, ended []*hold
	s.each("oidc", func(h *hold) {
		expired := time.Now().After(h.token.Expires) && !set.Providers.Down(h.token)
		if expired && h.refresh != "" {
			renewable = append(renewable, h)
		} else if expired && h.overdue {
			ended = append(ended, h)
		}
		h.overdue = expired
	})
	for _, h := range ended {
		s.revoke(h, "the access token has expired: connect again with a new one")
	}
	return cmp.Or(s.renewAll(ctx, renewable), err)
}

// remap ends the holds whose token is no longer accepted, or has lost a role, because of a reload.
func (s *Service) remap() {
	var demoted []*hold
	s.each("oidc", func(h *hold) {
		now, _ := s.Settings().identityOf(h.token, auth.NoTrace) // it has no roles after a failure
		lost := func(role string) bool { return !slices.Contains(now.Roles, role) }
		if now.Name != h.Name || slices.ContainsFunc(h.Roles, lost) {
			demoted = append(demoted, h)
		}
	})
	for _, h := range demoted {
		s.revoke(h, "a change of the node's settings has taken a role from this token: connect again")
	}
}
