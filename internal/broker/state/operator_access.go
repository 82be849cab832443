package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// changeAccessPut ends connections that lose a right here, rather than have their homes find out: so nothing is done
// with a right behind the entry that took it [8.13].
func (op *operator) changeAccessPut(c *command.AccessPut) {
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
	used := command.ClientRights
	if op.cluster.since(command.Level4) {
		used |= command.RightDelete // the core protocol can delete a queue
	}
	for _, user := range sortedKeys(permits) {
		now := op.access.permit(user)
		if slices.ContainsFunc(permits[user].Grants, func(g command.Grant) bool {
			g.Rights &= used
			return g.Rights != 0 && !now.Includes(op.cluster.level.number, g)
		}) {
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

// changeUserDelete takes the user away and ends its connections in the same step, as if
// their home were lost: nobody reports what they had written (C8).
func (op *operator) changeUserDelete(c *command.UserDelete) {
	u := op.access.users[c.Name]
	op.access.deleteUser(u)
	for _, id := range sortedKeys(op.clients.conns) {
		if x := op.clients.conns[id]; x.client.key.principal == u.name {
			op.sessions.forceClose(x, refusal(command.CondUnauthorized, "user %q was deleted", u.name))
		}
	}
	op.entry.emitReply(nil, command.EffectUser).Request = c.Request
}
