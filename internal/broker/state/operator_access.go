package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// changeAccessPut stores a user's or role's access. Connections that lose a permission are closed in this same
// log entry, instead of by the nodes that they are connected to, so no later entry can use the lost permission.
// Other affected connections are sent their new permissions.
func (op *operator) changeAccessPut(c *command.AccessPut, _ *plan) {
	permits := make(map[string]*command.Permit)
	for _, user := range op.access.usersOf(c.Subject) {
		if op.clients.connsOf[user] > 0 {
			permits[user] = op.access.permit(user)
		}
	}
	e := command.Effect{Existed: op.access.dropAccess(c.Subject)}
	if !c.Delete {
		e.Number = op.access.grant(c.Subject, c.Access)
	}
	if !c.Subject.Role {
		op.access.reviewQuotas(c.Subject.Name)
	}
	// Only the loss of a permission that a connection can use closes it.
	used := command.ClientPerms
	if op.cluster.since(command.Level4) {
		used |= command.PermDelete // Artemis's core protocol can delete a queue
	}
	for _, user := range sortedKeys(permits) {
		now := op.access.permit(user)
		if slices.ContainsFunc(permits[user].Grants, func(g command.Grant) bool {
			g.Perms &= used
			return g.Perms != 0 && !now.Includes(op.cluster.level.number, g)
		}) {
			// nil means that the user's connections must be closed.
			now = nil
		}
		permits[user] = now
	}
	for _, id := range sortedKeys(op.clients.conns) {
		x := op.clients.conns[id]
		if permit, concerned := permits[x.client.key.principal]; permit != nil {
			op.entry.emit(x, command.EffectPermit).Detail = permit
		} else if concerned {
			op.sessions.forceClose(x, refusal(command.CondForced, "this user has lost a permission: connect again"))
		}
	}
	op.entry.reply(nil, command.EffectUser, c.Request, &e)
}

// changeUserDelete deletes a user, and closes its connections in the same entry.
func (op *operator) changeUserDelete(c *command.UserDelete, _ *plan) {
	u := op.access.users[c.Name]
	op.access.deleteUser(u)
	op.closeConnsOf(u.name, refusal(command.CondUnauthorized, "user %q was deleted", u.name))
	op.entry.emitReply(nil, command.EffectUser).Request = c.Request
}

func (op *operator) closeConnsOf(user string, why *command.Refusal) {
	for _, id := range sortedKeys(op.clients.conns) {
		if x := op.clients.conns[id]; x.client.key.principal == user {
			op.sessions.forceClose(x, why)
		}
	}
}
