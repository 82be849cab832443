package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func (op *operator) checkExternalUserPut(c *command.ExternalUserPut, p *plan) *command.Refusal {
	u := op.access.users[c.Name]
	switch {
	case !validUser(c.Name) || !command.HasExternalPrefix(c.Name):
		return refusal(command.CondInvalid, "%.300q can't be the name of an external user: at most %d bytes of UTF-8 "+
			"without control characters, with the prefix of its source", c.Name, command.MaxUserName)
	case u != nil && !u.external:
		return refusal(command.CondNotAllowed, "a local user has the name %q", c.Name)
	case len(c.Roles) > command.MaxRoles || slices.ContainsFunc(c.Roles, func(r string) bool { return !validUser(r) }):
		return refusal(command.CondInvalid, "a user can have %d roles, with names of 1 to %d bytes", command.MaxRoles,
			command.MaxUserName)
	case u == nil && op.access.externals >= maxUsers:
		if p.evicted = op.idlestExternalUser(); p.evicted == nil {
			return refusal(command.CondLimit, "%d external users have connections or limits, which is the limit", maxUsers)
		}
	}
	return nil
}

// idlestExternalUser returns the external user with the oldest roles among those without connections and limits, or
// nil. Forgetting it loses nothing, because its next login creates it again.
func (op *operator) idlestExternalUser() (idlest *user) {
	for u := range op.access.userOrder.From(0) {
		if u.external && op.clients.countOf(u.name) == 0 && op.access.granted[u.name].Limits == (command.Limits{}) &&
			(idlest == nil || u.changed < idlest.changed) {
			idlest = u
		}
	}
	return idlest
}

func (op *operator) changeExternalUserPut(c *command.ExternalUserPut, p *plan) {
	ac, subject := op.access, command.Subject{Name: c.Name}
	if p.evicted != nil {
		ac.deleteUser(p.evicted)
	}
	u := ac.users[c.Name]
	if u == nil {
		u = &user{name: c.Name, external: true}
		ac.addUser(u)
		ac.externals++
	} else if c.AsOf < u.changed {
		op.entry.emitReply(nil, command.EffectUser).Request = c.Request
		return
	}
	u.changed = min(c.AsOf, op.cluster.wall.now) // a time in the future would freeze the roles
	ac.markUser(u)
	if len(c.Roles) == 0 {
		op.closeConnsOf(c.Name, refusal(command.CondForced, "this user has lost its roles: connect again"))
	}
	old, _ := ac.subjectInfo(subject)
	op.changeAccessPut(&command.AccessPut{
		Request: c.Request, Subject: subject, Access: command.Access{Roles: c.Roles, Limits: old.Limits},
	}, p)
}
