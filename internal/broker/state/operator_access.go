package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// changeAccessPut stores a user's or role's access. Connections that lose a permission are closed in this same
// log entry, instead of by the nodes that they are connected to, so no later entry can use the lost permission.
// Other affected connections are sent their new permissions.
func (op *operator) changeAccessPut(c *command.AccessPut, _ *plan) {
	affected := op.connsAffectedBy(c.Subject)
	granted := c.Access
	granted.Tokens = op.access.startLifetimes(c.Subject, granted.Tokens)
	var dates accessDates
	if op.policies.keeping > 0 {
		dates = op.access.datesFor(c.Subject, &granted)
	}
	e := command.Effect{Existed: op.access.dropAccess(c.Subject)}
	if !c.Delete {
		op.access.grant(c.Subject, granted, dates)
	}
	if !c.Subject.Role {
		op.access.reviewQuotas(c.Subject.Name)
	}
	for _, x := range affected {
		change := x.change
		if change.after == nil {
			change.after = op.access.permitOf(x.conn)
			change.loses = op.losesPermission(change.before, change.after)
		}
		if change.loses || change.after == nil {
			op.sessions.forceClose(x.conn, refusal(command.CondForced, "this user has lost a permission: connect again"))
		} else {
			op.entry.emit(x.conn, command.EffectPermit).Detail = change.after
		}
	}
	op.reviewRoutes(c.Subject)
	op.crontab.review(c.Subject)
	op.entry.reply(nil, command.EffectUser, c.Request, &e)
}

// permitChange is what an AccessPut does to all connections with the same user and roles.
type permitChange struct {
	before, after *command.Permit
	loses         bool
}

type affectedConn struct {
	conn   *conn
	change *permitChange
}

// connsAffectedBy returns the connections whose permissions or limits depend on s, sorted by ID.
func (op *operator) connsAffectedBy(s command.Subject) (affected []affectedConn) {
	type credential struct{ user, roles string }
	changes := make(map[credential]*permitChange)
	var conns []*conn
	for _, user := range op.access.usersOf(s) {
		conns = op.clients.byUser.AppendTo(conns, user)
	}
	if s.Role { // the roles of a credential replace those of its user
		conns = slices.DeleteFunc(conns, func(x *conn) bool { return len(x.roles) > 0 })
		conns = op.clients.byRole.AppendTo(conns, s.Name)
	}
	for _, x := range sortedOnce(conns) {
		key := credential{x.client.key.principal, string(command.AppendRoles(nil, x.roles))}
		if changes[key] == nil {
			changes[key] = &permitChange{before: op.access.permitOf(x)}
		}
		affected = append(affected, affectedConn{x, changes[key]})
	}
	return affected
}

// losesPermission reports whether after lacks a permission of before that a connection can use.
func (op *operator) losesPermission(before, after *command.Permit) bool {
	used := command.ClientPerms
	if op.cluster.has(command.LostDeleteCloses) {
		used |= command.PermDelete // Artemis's core protocol can delete a queue
	}
	return slices.ContainsFunc(before.Grants, func(g command.Grant) bool {
		g.Perms &= used
		return g.Perms != 0 && !after.Includes(op.cluster.level.number, g)
	})
}

// changeUserDelete deletes a user, and closes its connections in the same entry.
func (op *operator) changeUserDelete(c *command.UserDelete, _ *plan) {
	u := op.access.users[c.Name]
	op.access.deleteUser(u)
	op.closeConnsOf(u.name, refusal(command.CondUnauthorized, "user %q was deleted", u.name))
	op.reviewRoutes(command.Subject{Name: c.Name})
	op.crontab.review(command.Subject{Name: c.Name})
	op.entry.emitReply(nil, command.EffectUser).Request = c.Request
}

// closeConnsOf closes a user's connections. Those with their own roles stay for as long as the user exists.
func (op *operator) closeConnsOf(user string, why *command.Refusal) {
	deleted := op.access.users[user] == nil
	for _, x := range op.clients.connsOf(user) {
		if deleted || len(x.roles) == 0 {
			op.sessions.forceClose(x, why)
		}
	}
}
