package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// An external user's account is in a directory or at an identity provider. The state never asks those: nodes do, and
// propose the roles that they have learnt. Local and external users share one table, so no name belongs to both.

// externalMark replaces the keys in the stored record of an external user.
const externalMark = 3

// ExternalUser returns the external user with that name. Its Changed is the time as of which its roles are known.
func (v *View) ExternalUser(name string) (UserInfo, bool) {
	if !v.access.isExternal(name) {
		return UserInfo{}, false
	}
	return v.access.users[name].info(), true
}

// OffersPlain reports whether clients may send passwords over TLS unless a node's settings say otherwise. They may,
// except in a cluster that had users before feature level 4. final is true if the answer can no longer change.
func (v *View) OffersPlain() (offers, final bool) {
	if v.access.requireUser {
		return v.access.offersPlain, true
	}
	return v.cluster.has(command.PlainByDefault), false
}

func (ac *accessControl) isExternal(name string) bool {
	u := ac.users[name]
	return u != nil && u.external
}

// checkExternalAccess allows an operator to change only the limits of an external user. A grant or an API token would
// outlive its account.
func checkExternalAccess(c *command.AccessPut, old *AccessInfo) *command.Refusal {
	if c.Delete || len(c.Access.Grants)+len(c.Access.Tokens) > 0 || !slices.Equal(c.Access.Roles, old.Roles) {
		return refusal(command.CondNotAllowed, "%s is external: it can have limits, but no grants or API tokens, and "+
			"its roles come from the setting ldap-roles or oidc-roles", c.Subject)
	}
	return nil
}

// checkUnsubscribe refuses to let a connection with its own roles delete a subscription that it may not read. A
// stronger credential of the same user may depend on its messages (C18).
func (ac *accessControl) checkUnsubscribe(c *conn, s *subscription) *command.Refusal {
	if len(c.roles) == 0 || command.IsTemporary(s.address.name) ||
		ac.permitOf(c).Allows(command.PermConsume, s.address.name) {
		return nil
	}
	return refusal(command.CondUnauthorized, "the roles of this login lack the consume permission on the topic of "+
		"subscription %q", s.fullName())
}
