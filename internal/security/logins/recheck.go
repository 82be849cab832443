package logins

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/security/openid"
)

const (
	// tokenRound is the longest time between two looks for expired tokens. A client has one round to renew its token.
	tokenRound = 10 * time.Second
	// maxRechecks limits the concurrent look-ups of a round, which leaves most of maxCalls to logins.
	maxRechecks = 4
)

// hold is an open connection or console session of an external user.
type hold struct {
	Identity
	end func(reason string)
	// overdue is set if a round has found the token expired although the provider was up.
	overdue bool
}

// Hold watches a connection or session until ctx ends. If its account is disabled, it loses its last role or its token
// expires, Hold calls end once, on another goroutine. end must not block. The result returns the login as it is now,
// because a single sign-on gets new roles with each new token.
func (s *Service) Hold(ctx context.Context, id Identity, end func(reason string)) (current func() Identity) {
	h := &hold{Identity: id, end: end}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds[h] = struct{}{}
	context.AfterFunc(ctx, func() { s.release(h) })
	return func() Identity {
		s.mu.Lock()
		defer s.mu.Unlock()
		return h.Identity
	}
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
		s.logger.Info("an external user's login has ended", "event", "audit.revoked", "user", h.Name, "source", h.Source,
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
		case id.expires.After(h.expires):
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
	h.groups = id.groups
	h.expires = id.expires
	h.overdue = false
}

// Run rechecks the held users until ctx ends. Each source has its own goroutine, so that neither delays the other.
func (s *Service) Run(ctx context.Context) {
	var both sync.WaitGroup
	both.Go(func() { s.repeat(ctx, "ldap", time.Hour, s.recheckAccounts) })
	s.repeat(ctx, "oidc", tokenRound, s.recheckTokens)
	both.Wait()
}

// repeat runs a round every Settings.Recheck, or every longest if that is less. It logs the start and end of an outage.
func (s *Service) repeat(ctx context.Context, source string, longest time.Duration, round func(context.Context) error) {
	const poll = time.Second // a reload may shorten the wait
	for last, failing := time.Now(), false; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(poll):
		}
		if time.Since(last) < min(s.Settings().Recheck, longest) {
			continue
		}
		last = time.Now()
		err := round(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			s.logger.Warn("external users cannot be rechecked, and keep their access", "event", "audit.source",
				"source", source, "error", err)
		} else if err == nil && failing {
			s.logger.Info("external users are rechecked again", "event", "audit.source", "source", source)
		}
		failing = err != nil
	}
}

// recheckAccounts looks up each directory user that has a hold. It returns one of the failures.
func (s *Service) recheckAccounts(ctx context.Context) error {
	users := map[string][]*hold{}
	s.each("ldap", func(h *hold) { users[h.Name] = append(users[h.Name], h) })
	var running sync.WaitGroup
	slots, failures := make(chan struct{}, maxRechecks), make(chan error, len(users))
	for name, holds := range users {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if err := s.recheckAccount(ctx, name); errors.Is(err, auth.ErrDenied) {
				for _, h := range holds {
					s.revoke(h, "the account is gone, is disabled or has no roles")
				}
			} else if err != nil {
				failures <- err
			}
		})
	}
	running.Wait()
	close(failures)
	return <-failures
}

func (s *Service) recheckAccount(ctx context.Context, name string) error {
	set := s.Settings()
	if set.Directory == nil {
		return auth.ErrDenied
	}
	id, err := s.find(ctx, set, strings.TrimPrefix(name, command.LDAPPrefix), nil, auth.NoTrace)
	if errors.Is(err, auth.ErrLater) {
		return err
	}
	if id.Name != name { // the account was renamed
		id.Name, id.Roles = name, nil
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	return s.admit(ctx, &id)
}

// recheckTokens fetches the provider's keys, which also shows whether it is up. If so, it renews the expired tokens of
// single sign-ons, and ends the other holds whose token had already expired in the round before.
func (s *Service) recheckTokens(ctx context.Context) (err error) {
	s.remap()
	provider := s.Settings().Provider
	if provider != nil {
		err = provider.Refresh(ctx)
	}
	var renewable, ended []*hold
	s.each("oidc", func(h *hold) {
		expired := err == nil && time.Now().After(h.expires)
		if provider == nil || expired && h.overdue && h.refresh == "" {
			ended = append(ended, h)
		} else if expired && h.refresh != "" {
			renewable = append(renewable, h)
		}
		h.overdue = expired
	})
	for _, h := range ended {
		s.revoke(h, "the access token has expired: connect again with a new one")
	}
	for _, h := range renewable {
		err = cmp.Or(s.renew(ctx, h), err)
	}
	return err
}

// remap ends the holds whose token has lost a role because a reload has changed the mapping.
func (s *Service) remap() {
	mapping := s.Settings().OIDCRoles
	var demoted []*hold
	s.each("oidc", func(h *hold) {
		roles := rolesOf(mapping, h.groups)
		if slices.ContainsFunc(h.Roles, func(role string) bool { return !slices.Contains(roles, role) }) {
			demoted = append(demoted, h)
		}
	})
	for _, h := range demoted {
		s.revoke(h, "a change of the node's settings has taken a role from this token: connect again")
	}
}

// renew gets a new token for a single sign-on. Only this goroutine uses the refresh token of a hold.
func (s *Service) renew(ctx context.Context, h *hold) error {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	id, err := s.exchange(ctx, func(ctx context.Context, p *openid.Provider) (openid.Grant, error) {
		return p.Renew(ctx, h.refresh)
	})
	if errors.Is(err, auth.ErrDenied) || err == nil && id.Name != h.Name {
		s.revoke(h, "the identity provider has ended the sign-on, or the user has no roles")
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	h.refresh = cmp.Or(id.refresh, h.refresh)
	if err == nil {
		h.adopt(id)
	}
	return err
}
