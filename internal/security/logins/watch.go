package logins

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// maxRound is the longest time between two looks at a source. A client has one round to renew an expired token.
const maxRound = 10 * time.Second

// Run watches the sources and rechecks the held users until ctx ends. Each source has its own goroutine, so that
// neither delays the other.
func (s *Service) Run(ctx context.Context) {
	var both sync.WaitGroup
	watch := directoryWatch{service: s}
	both.Go(func() { s.repeat(ctx, "ldap", watch.round) })
	s.repeat(ctx, "oidc", s.recheckTokens)
	both.Wait()
	s.Settings().Directory.Disconnect()
}

// repeat runs a round after the start and after a reload, and then every Settings.Recheck or maxRound.
func (s *Service) repeat(ctx context.Context, source string, round func(context.Context, *Settings) error) {
	poll := time.Tick(time.Second) // it stays in step with the node's other tickers, and shares their wake-up
	var last time.Time
	var set *Settings
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll:
		}
		if set == s.Settings() && time.Since(last) < min(set.Recheck, maxRound) {
			continue
		}
		set = s.Settings()
		last = time.Now()
		err := round(ctx, set)
		if ctx.Err() == nil {
			s.report(source, err)
		}
	}
}

// report records the result of a round, and logs the start and the end of an outage.
func (s *Service) report(source string, err error) {
	s.mu.Lock()
	failing := s.failures[source] != nil
	s.failures[source] = err
	s.mu.Unlock()
	if err != nil && !failing {
		s.logger.Warn("external users cannot be rechecked", "event", "audit.source",
			"source", source, "error", err)
	} else if err == nil && failing {
		s.logger.Info("external users are rechecked again", "event", "audit.source", "source", source)
	}
}

// Sources returns, in a new map, why each source that is set up has failed in its latest round, or nil if it has not.
func (s *Service) Sources() map[string]error {
	set := s.Settings()
	all := map[string]error{}
	s.mu.Lock()
	defer s.mu.Unlock()
	if set.Directory != nil {
		all["ldap"] = s.failures["ldap"]
	}
	if set.Providers != nil {
		all["oidc"] = s.failures["oidc"]
	}
	return all
}

// Alarms returns a sentence for each source that fails, for each name in ldap-roles that several groups have, and if
// the expiry of an account that is logged in cannot be read.
func (s *Service) Alarms() (all []string) {
	plain := strings.NewReplacer(auth.ErrLater.Error()+": ", "", "\n", "; ")
	for source, err := range s.Sources() {
		if err != nil {
			all = append(all, fmt.Sprintf("the login source %s fails: %.500s", source, plain.Replace(err.Error())))
		}
	}
	slices.Sort(all)
	s.mu.Lock()
	defer s.mu.Unlock()
	for h := range s.holds {
		if h.hiddenExpiry {
			all = append(all, hiddenExpiryAlarm)
			break
		}
	}
	return append(all, s.ambiguities...)
}

// directoryWatch pings the directory in every round, and does the costlier checks once per Settings.Recheck.
type directoryWatch struct {
	service *Service
	// settings and checked are those of the latest round in which all checks have passed.
	settings *Settings
	checked  time.Time
}

func (w *directoryWatch) round(ctx context.Context, set *Settings) error {
	s := w.service
	if set.Directory == nil {
		s.setAmbiguities(nil)
		return s.recheckAccounts(ctx)
	}
	began := time.Now()
	if err := set.Directory.Ping(ctx); err != nil {
		return err
	}
	// The checks are due if the next round would be too late for them.
	if set == w.settings && began.Sub(w.checked)+maxRound <= set.Recheck {
		return nil
	}
	ambiguities, err := set.ambiguities(ctx)
	if err == nil {
		s.setAmbiguities(ambiguities)
	}
	err = cmp.Or(s.recheckAccounts(ctx), set.Directory.CheckSearchAccount(ctx), err)
	if err == nil {
		w.settings = set
		w.checked = began
	}
	return err
}

func (s *Service) setAmbiguities(all []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ambiguities = all
}

// ambiguities returns a sentence for each bare name in LDAPRoles that several groups of the directory have.
func (s *Settings) ambiguities(ctx context.Context) (all []string, err error) {
	for _, group := range slices.Sorted(maps.Keys(s.LDAPRoles)) {
		dns, err := s.Directory.Namesakes(ctx, group)
		if err != nil {
			return nil, err
		}
		if dns != nil {
			all = append(all, fmt.Sprintf("%q in ldap-roles matches %d groups, and all of them get its roles: replace it "+
				"by one of the DNs %.500s", group, len(dns), strings.Join(dns, " and ")))
		}
	}
	return all, nil
}
