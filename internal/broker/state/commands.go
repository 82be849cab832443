package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file routes each command to the component that executes it. A command runs in two steps. The check step only
// reads. It decides whether the command proceeds, is refused or is ignored, and leaves its findings in the plan p.
// The change step cannot fail.
//
// Commands arrive in records, each from one node in one epoch. An epoch is one period in which a node takes part in
// the cluster; its connections end with it. A record with node 0 holds the leader's system commands.

// check runs the check step of a command.
func (m *Machine) check(c command.Command, p *plan) checkResult {
	if m.entry.record.Node == 0 {
		return m.checkSystem(c)
	}
	switch c := c.(type) {
	case *command.ConnOpen:
		return m.sessions.checkConnOpen(c, p)
	case *command.ConnEnd:
		return m.onConn(c.Conn, p)
	case *command.SessionOpen:
		return m.onConn(c.Conn, p).then(func() checkResult { return m.sessions.checkSessionOpen(c, p) })
	case *command.SessionEnd:
		return m.onConn(c.Conn, p).then(func() checkResult { return m.onSession(c.Session, p) })
	case *command.TokenOpen:
		return m.onConn(c.Conn, p).then(func() checkResult { return m.sessions.checkTokenOpen(p) })
	case *command.Outcome:
		return m.onConnOrNode(c.Conn, p).then(func() checkResult { return m.sessions.checkOutcome(c, p) })
	case *command.Commit:
		return m.onConn(c.Conn, p).then(func() checkResult { return m.transactions.checkCommit(c, p) })
	case *command.Prepare:
		return m.onConn(c.Conn, p).then(func() checkResult { return m.transactions.checkPrepare(c, p) })
	case *command.Branch:
		return m.onConnOrNode(c.Conn, p).then(func() checkResult { return m.transactions.checkBranch(c, p) })
	case *command.Rollback:
		return m.onConn(c.Conn, p).then(func() checkResult { return m.transactions.checkRollback(c, p) })
	case *command.QueueCreate:
		return m.onConnOrNode(c.Conn, p).then(func() checkResult { return m.addresses.checkQueueCreate(c, p) })
	case *command.QueueDelete:
		return m.onConnOrNode(c.Conn, p).then(func() checkResult { return m.addresses.checkQueue(c.Name, p) })
	case *command.QueuePurge:
		return m.onConnOrNode(c.Conn, p).then(func() checkResult { return m.addresses.checkQueue(c.Name, p) })
	case *command.UserPut:
		return m.access.checkUserPut(c, p)
	case *command.UserDelete:
		return m.access.checkUserDelete(c, p)
	case *command.PolicyPut:
		return m.policies.checkPolicyPut(c, p)
	case *command.PolicyDelete:
		return m.policies.checkPolicyDelete(c, p)
	case *command.DuplicatesClear:
		return m.duplicates.checkDuplicatesClear(c, p)
	case *command.TokenPut:
		return m.members.checkTokenPut(c, p)
	case *command.MemberAdd:
		return m.members.checkMemberAdd(c, p)
	case *command.MemberRemove:
		return m.members.checkMemberRemove(c, p)
	case *command.Finalize:
		return m.operator.checkFinalize(c, p)
	case *command.SetTime:
		return m.cluster.checkSetTime(c, p)
	}
	return m.checkLinks(c, p)
}

// checkLinks continues check for the commands of links.
func (m *Machine) checkLinks(c command.Command, p *plan) checkResult {
	switch c := c.(type) {
	case *command.LinkOpen:
		p.session = m.sessions.byID[c.Session]
		return m.onConn(c.Conn, p).then(func() checkResult { return m.endpoints.checkLinkOpen(c, p) })
	case *command.SenderOpen:
		p.session = m.sessions.byID[c.Session]
		return m.onConn(c.Conn, p).then(func() checkResult { return m.endpoints.checkSenderOpen(c, p) })
	case *command.BridgeClaim:
		return m.onConn(c.Conn, p).then(func() checkResult { return m.endpoints.checkBridgeClaim(c, p) })
	case *command.LinkEnd:
		return m.onLink(c.Conn, c.Link, p)
	case *command.Allow:
		return m.onLink(c.Conn, c.Link, p)
	case *command.Forget:
		return m.onLink(c.Conn, c.Link, p)
	case *command.Withdraw:
		if v := m.onConn(c.Conn, p); v != proceed {
			return v
		}
		p.link = p.conn.links[c.Link]
		return proceed
	case *command.Settle:
		if v := m.onConn(c.Conn, p); v != proceed {
			return v
		}
		p.link = p.conn.links[c.Link]
		return proceed
	case *command.Send:
		if v := m.onConn(c.Conn, p); v != proceed {
			return v
		}
		p.sender = p.conn.senders[c.Link]
		return m.senders.checkSend(c, p)
	case *command.SendForget:
		return m.onSender(c.Conn, c.Link, p).then(func() checkResult { return numbered(p) })
	case *command.SenderEnd:
		return m.onSenderEnd(c, p)
	case command.CatalogCommand:
		return m.onConn(c.From().Conn, p).then(func() checkResult { return m.catalog.check(c, p) })
	}
	return m.checkOperation(c, p)
}

// then runs the next check if all checks so far have passed.
func (v checkResult) then(next func() checkResult) checkResult {
	if v != proceed {
		return v
	}
	return next()
}

// onConn looks up a command's connection. The command is ignored if the connection has ended or belongs to another
// node or epoch, so a late frame from an old connection never changes anything (rule C12 in
// docs/internals/rules.md).
func (m *Machine) onConn(id command.ConnID, p *plan) checkResult {
	c := m.clients.conns[id]
	if c == nil || c.node != m.entry.record.Node || c.epoch != m.entry.record.Epoch {
		return ignore
	}
	p.conn = c
	return proceed
}

// onConnOrNode is like onConn, but also accepts connection 0, which means that the node itself issued the
// command.
func (m *Machine) onConnOrNode(id command.ConnID, p *plan) checkResult {
	if id == 0 {
		return proceed
	}
	return m.onConn(id, p)
}

func (m *Machine) onLink(id command.ConnID, number uint32, p *plan) checkResult {
	if v := m.onConn(id, p); v != proceed {
		return v
	}
	if p.link = p.conn.links[number]; p.link == nil {
		return ignore
	}
	return proceed
}

func (m *Machine) onSender(id command.ConnID, number uint32, p *plan) checkResult {
	if v := m.onConn(id, p); v != proceed {
		return v
	}
	if p.sender = p.conn.senders[number]; p.sender == nil {
		return ignore
	}
	return proceed
}

// numbered ignores the command unless its sender link numbers its sends.
func numbered(p *plan) checkResult {
	if p.sender.stream == nil {
		return ignore
	}
	return proceed
}

// onSenderEnd looks up the records of a sender link. The state has none for most sender links, and then ignores
// the command.
func (m *Machine) onSenderEnd(c *command.SenderEnd, p *plan) checkResult {
	if v := m.onConn(c.Conn, p); v != proceed {
		return v
	}
	p.sender, p.attachment = p.conn.senders[c.Link], p.conn.attached[c.Link]
	if p.sender == nil && p.attachment == nil {
		return ignore
	}
	return proceed
}

func (m *Machine) onSession(id command.SessionID, p *plan) checkResult {
	if s := m.sessions.byID[id]; s != nil && s.conn == p.conn {
		p.session = s
		return proceed
	}
	return ignore
}

// change runs the change step of a command that passed its check.
func (m *Machine) change(c command.Command, p *plan) {
	switch c := c.(type) {
	case *command.ConnOpen:
		m.sessions.changeConnOpen(c)
	case *command.ConnEnd:
		m.sessions.changeConnEnd(c, p)
	case *command.SessionOpen:
		m.sessions.changeSessionOpen(c, p)
	case *command.SessionEnd:
		m.sessions.changeSessionEnd(c, p)
	case *command.TokenOpen:
		m.sessions.changeTokenOpen(c, p)
	case *command.Outcome:
		m.sessions.changeOutcome(c, p)
	case *command.Commit:
		m.transactions.changeCommit(c, "", p)
	case *command.Prepare:
		m.transactions.changePrepare(c, p)
	case *command.Branch:
		m.transactions.changeBranch(c, p)
	case *command.Rollback:
		m.transactions.changeRollback(c, p)
	case *command.QueueCreate:
		m.addresses.changeQueueCreate(c, p)
	case *command.QueueDelete:
		m.jobs.changeQueueDelete(c, p)
	case *command.QueuePurge:
		m.jobs.changeQueuePurge(c, p)
	case *command.UserPut:
		m.access.changeUserPut(c)
	case *command.UserDelete:
		m.operator.changeUserDelete(c)
	case *command.PolicyPut:
		m.operator.changePolicyPut(c)
	case *command.PolicyDelete:
		m.operator.changePolicyDelete(c)
	case *command.DuplicatesClear:
		m.duplicates.changeDuplicatesClear(c)
	case *command.TokenPut:
		m.members.changeTokenPut(c)
	case *command.MemberAdd:
		m.members.changeMemberAdd(c)
	case *command.MemberRemove:
		m.members.changeMemberRemove(c)
	case *command.Finalize:
		m.operator.changeFinalize(c)
	case *command.SetTime:
		m.operator.changeSetTime(c)
	default:
		m.changeLinks(c, p)
	}
}

// changeLinks continues change for the commands of links.
func (m *Machine) changeLinks(c command.Command, p *plan) {
	switch c := c.(type) {
	case *command.LinkOpen:
		m.endpoints.changeLinkOpen(c, p)
	case *command.BridgeClaim:
		m.endpoints.changeBridgeClaim(c, p)
	case *command.LinkEnd:
		m.endpoints.changeLinkEnd(c, p)
	case *command.SenderOpen:
		m.endpoints.changeSenderOpen(c, p)
	case *command.SenderEnd:
		m.endpoints.changeSenderEnd(c, p)
	case *command.Allow:
		m.endpoints.changeAllow(c, p)
	case *command.Withdraw:
		m.endpoints.changeWithdraw(c, p)
	case *command.Send:
		m.senders.changeSend(c, p)
	case *command.SendForget:
		m.senders.changeSendForget(c, p)
	case *command.Settle:
		m.dispatcher.changeSettle(c, p)
	case *command.Forget:
		m.dispatcher.changeForget(c, p)
	case command.CatalogCommand:
		m.catalog.change(c, p)
	default:
		m.changeOperation(c, p)
	}
}

// refuse answers a refused command.
func (m *Machine) refuse(c command.Command, p *plan) {
	var e *command.Effect
	switch c := c.(type) {
	case *command.ConnOpen:
		m.refuseConn(c, p)
		return
	case *command.SessionOpen:
		e = m.entry.emit(p.conn, command.EffectSessionOpened)
		e.Request = c.Request
	case *command.LinkOpen:
		e = m.entry.emit(p.conn, command.EffectLinkOpened)
		e.Request, e.Link = c.Request, c.Link
	case *command.SenderOpen:
		e = m.entry.emit(p.conn, command.EffectSenderOpened)
		e.Request, e.Link, e.Detail = c.Request, c.Link, m.addresses.missingAddress(c)
	case *command.Send:
		e = m.entry.emit(p.conn, command.EffectSent)
		e.Request, e.Link, e.Number = c.Request, c.Link, c.Number
	case *command.Settle:
		e = m.entry.emit(p.conn, command.EffectSettled)
		e.Request, e.Link, e.Refs = c.Request, c.Link, append(e.Refs, c.Refs...)
	case *command.Withdraw:
		e = m.entry.emit(p.conn, command.EffectWithdrawn)
		e.Request, e.Link = c.Request, c.Link
	case *command.Commit:
		e = m.entry.emit(p.conn, command.EffectDecided)
		e.Request, e.Tx = c.Request, c.Tx
	case *command.Rollback:
		e = m.entry.emit(p.conn, command.EffectDecided)
		e.Request, e.Tx = c.Request, c.Tx
	case *command.Outcome:
		e = m.entry.emitReply(p.conn, command.EffectOutcome)
		e.Request, e.Tx = c.Request, c.Tx
	case *command.TokenOpen:
		e = m.entry.emit(p.conn, command.EffectTokenOpened)
		e.Request = c.Request
	case *command.BridgeClaim:
		e = m.entry.emit(p.conn, command.EffectQueue)
		e.Request = c.Request
	case *command.Prepare:
		m.refuse(&c.Commit, p)
		return
	case command.CatalogCommand:
		m.catalog.refuse(c, p)
		return
	default:
		request, kind := command.RequestOf(c)
		if request == nil {
			return // the command has no reply
		}
		e = m.entry.emitReply(p.conn, kind)
		e.Request = *request
	}
	e.Refusal = p.refusal
}

// refuseConn refuses a new connection. If it conflicts with an existing connection, that connection's node is
// asked to probe it. That closes the connection if its client is dead, so that a retry can succeed.
func (m *Machine) refuseConn(c *command.ConnOpen, p *plan) {
	m.entry.effects = append(m.entry.effects, command.Effect{
		Kind: command.EffectConnOpened, Node: m.entry.record.Node, Epoch: m.entry.record.Epoch,
		Local: c.Local, Refusal: p.refusal,
	})
	if p.conflict != nil {
		m.entry.emit(p.conflict, command.EffectProbe)
	}
}
