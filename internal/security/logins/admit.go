package logins

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
)

func rolesOf(mapping map[string][]string, groups []string) []string {
	var roles []string
	for _, group := range groups {
		roles = append(roles, mapping[group]...)
	}
	slices.Sort(roles)
	return slices.Compact(roles)
}

// checkRoles denies a login that has no roles, or too many.
func (id *Identity) checkRoles() error {
	switch n := len(id.Roles); {
	case n == 0:
		return fmt.Errorf("%w: the setting %s-roles gives none of its groups a role", auth.ErrDenied, id.Source)
	case n > command.MaxRoles:
		return fmt.Errorf("%w: too many roles: the setting %s-roles gives its groups %d, and a login can have %d",
			auth.ErrDenied, id.Source, n, command.MaxRoles)
	}
	return nil
}

// Permit returns the permissions that an admitted login has in m, or nil if it has ended.
func (id *Identity) Permit(v *state.View) *command.Permit {
	record := id.recordIn(v)
	switch {
	case !record.exists:
		return nil
	case id.Source == "oidc":
		return v.CredentialPermit(id.Name, id.Roles)
	case len(record.roles) == 0:
		return nil
	}
	return v.Permit(id.Name)
}

// record is what the state knows of an external user.
type record struct {
	exists     bool
	roles      []string
	asOfMillis int64
}

func (id *Identity) recordIn(v *state.View) record {
	u, ok := v.ExternalUser(id.Name)
	if !ok {
		return record{}
	}
	access, _ := v.Access(command.Subject{Name: id.Name})
	return record{exists: true, roles: access.Roles, asOfMillis: u.Changed}
}

// futureMargin is how far a stored time must be in the future to show that a wrong clock has set it.
const futureMargin = 10 * time.Second

// update returns the command that replaces the stored roles with those of id, or nil if they are the same or newer.
// asOf is the time of id's roles, and now the present, both by the cluster's clock.
func (id *Identity) update(old record, asOf, now time.Time) *command.ExternalUserPut {
	put := &command.ExternalUserPut{Name: id.Name, AsOf: asOf.UnixMilli(), Roles: id.Roles}
	if old.asOfMillis > now.Add(futureMargin).UnixMilli() {
		put.AsOf = old.asOfMillis // otherwise the roles could not change until that time
	}
	if slices.Equal(old.roles, id.Roles) || old.asOfMillis > put.AsOf {
		return nil
	}
	return put
}

// admit makes sure that the state knows the user, and sets id.Credential. It denies a login without roles. For a
// directory account that also ends the other logins, whereas a token says nothing about the user's other tokens.
func (s *Service) admit(ctx context.Context, id *Identity) error {
	denial := id.checkRoles()
	if denial != nil && id.Source == "oidc" {
		return denial
	}
	stored := *id
	if denial != nil {
		stored.Roles = nil
	}
	if err := cmp.Or(s.store(ctx, &stored), denial); err != nil {
		return err
	}
	permit, err := read(ctx, s.Replica.ReadStale, stored.Permit)
	switch {
	case err != nil:
		return err
	case permit == nil:
		return fmt.Errorf("%w: the user has just been deleted, or has just lost its roles", auth.ErrLater)
	case id.Source == "oidc":
		id.Credential = &command.Credential{Roles: id.Roles, Permit: permit}
	}
	return nil
}

// store proposes the user's roles, unless the state has the same or newer ones.
func (s *Service) store(ctx context.Context, id *Identity) error {
	asOf := id.asOf
	if id.Source == "ldap" { // a token's time is by its provider's clock
		asOf = s.Replica.ClusterTime(asOf)
	}
	update := func(v *state.View) *command.ExternalUserPut {
		return id.update(id.recordIn(v), asOf, s.Replica.ClusterTime(time.Now()))
	}
	put, err := read(ctx, s.Replica.Read, update)
	if err != nil || put == nil {
		return err
	}
	// Of the logins that a user begins together, only the first has to propose.
	release, err := s.storing.Take(ctx, id.Name)
	if err != nil {
		return err
	}
	defer release()
	put, err = read(ctx, s.Replica.ReadStale, update)
	if err != nil || put == nil {
		return err
	}
	e, err := s.Replica.Request(ctx, put)
	switch no := e.Refusal; {
	case err != nil:
		return fmt.Errorf("%w: %w", auth.ErrLater, err)
	case no != nil && (no.Condition == command.CondNotImplemented || no.Condition == command.CondLimit):
		return fmt.Errorf("%w: external logins: %s", auth.ErrLater, no.Description)
	case no != nil:
		return fmt.Errorf("%w: %s", auth.ErrDenied, no.Description)
	}
	s.logger.Info("an external user's roles have changed", "event", "audit.user", "user", id.Name, "source", id.Source,
		"roles", strings.Join(id.Roles, ","))
	return nil
}
