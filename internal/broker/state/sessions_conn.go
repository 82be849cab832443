package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file opens and ends connections. A connection's gateway node is the node that accepted it. A client is a
// user with a container ID, and may run as several processes. A process that can resume identifies itself by a
// random nonce, and numbers its connection attempts. After a lost connection, its deliveries stay reserved for a
// grace period. A command's check step only reads, and leaves its findings in the plan p for the change step, which
// cannot fail.

// checkConnOpen checks that the user may open another connection, and that the new one does not conflict with
// an existing connection under the same container ID.
func (ss *sessionTable) checkConnOpen(c *command.ConnOpen, p *plan) checkResult {
	if ss.entry.position > maxIDPosition {
		return p.refuse(refusal(command.CondLimit, "too many commands in one entry; open the connection again"))
	}
	if len(c.Principal) > 1024 || len(c.ContainerID) > maxClientID {
		return p.refuse(refusal(command.CondInvalid, "container-id or user name of %d bytes is too long",
			max(len(c.Principal), len(c.ContainerID))))
	}
	if !ss.access.mayOpen(c.Principal) || (len(c.Roles) > 0 && !ss.access.isExternal(c.Principal)) {
		return p.refuse(refusal(command.CondUnauthorized, "user %.300q no longer exists", c.Principal))
	}
	if refused := ss.clients.tooManyConns(c); refused != nil {
		return p.refuse(refused)
	}
	if refused := ss.checkExpected(c); refused != nil {
		return p.refuse(refused)
	}
	key := clientKey{c.Principal, c.ContainerID}
	if c.SoleConnection {
		if p.conflict = ss.clients.conflictingClaim(nil, key, false); p.conflict != nil {
			return p.refuse(containerInUse(c))
		}
	}
	cl := ss.clients.byKey[key]
	if cl == nil {
		return proceed
	}
	for _, old := range cl.conns {
		same := c.Nonce != noNonce && old.nonce == c.Nonce
		switch {
		// A delayed attempt must not replace the newer connection of the same process.
		case same && c.Attempt < old.attempt:
			return p.refuse(refusal(command.CondForced,
				"connection attempt %d of this client is older than its attempt %d, which is connected",
				c.Attempt, old.attempt))
		case !same && c.SoleConnection && old.sole:
			p.conflict = old
			return p.refuse(containerInUse(c))
		}
	}
	return proceed
}

func containerInUse(c *command.ConnOpen) *command.Refusal {
	return refusal(command.CondInvalid, "container-id %.300q is in use by another connection", c.ContainerID)
}

// knows reports whether the state has any record of the client that is opening a connection.
func (ss *sessionTable) knows(c *command.ConnOpen) bool {
	key := clientKey{c.Principal, c.ContainerID}
	return ss.clients.byKey[key] != nil || ss.temporaries.absent.byKey[processKey{key, c.Nonce}] != nil
}

// checkExpected refuses a connection that expects its client to be new, or to be known, if the opposite is
// true.
func (ss *sessionTable) checkExpected(c *command.ConnOpen) *command.Refusal {
	switch {
	case c.Expect == command.ExpectNew && ss.knows(c):
		return refusal(command.CondPrecondition, "client %+.300q was expected to be new, but is known", c.ContainerID)
	case c.Expect == command.ExpectKnown && !ss.knows(c):
		return refusal(command.CondPrecondition, "client %+.300q is not known", c.ContainerID)
	}
	return nil
}

func (ss *sessionTable) changeConnOpen(c *command.ConnOpen, _ *plan) {
	known := ss.knows(c)
	cl := ss.clients.client(clientKey{c.Principal, c.ContainerID})
	if c.Nonce != noNonce {
		ss.supersede(cl, c.Nonce)
	}
	n := &conn{
		id: command.ConnID(command.IndexPosition(ss.entry.index, ss.entry.position)), node: ss.entry.record.Node,
		epoch: ss.entry.record.Epoch, local: c.Local,
		client: cl, nonce: c.Nonce, attempt: c.Attempt, sole: c.SoleConnection, protocol: c.Protocol,
		roles: slices.Clone(c.Roles), name: strings.Clone(truncate(c.Name, maxClientName)),
	}
	ss.clients.addConn(n)
	ss.clients.markConn(n)
	ss.temporaries.returnTo(n)
	e := ss.entry.emit(n, command.EffectConnOpened)
	e.Detail = &command.ConnOpened{Conn: n.id, Permit: ss.access.permitOf(n), Known: known, Earlier: ss.earlierLedgers(n)}
}

// supersede cleans up after a client that opens a new connection. It closes the earlier connection of the same
// process, which the nonce identifies. It also ends the grace periods of the client's other, disconnected
// processes. The new process is taken to have replaced them, so their messages need not stay reserved (rule C6 in
// internal/rules.md).
func (ss *sessionTable) supersede(cl *client, nonce [16]byte) {
	for _, old := range slices.Clone(cl.conns) {
		if old.nonce == nonce {
			ss.forceClose(old, refusal(command.CondForced, "the client has opened a newer connection"))
		}
	}
	for _, s := range slices.Clone(cl.grace) {
		if s.processNonce != nonce && s.conn == nil {
			ss.endGrace(s)
		}
	}
}

// changeConnEnd ends a connection whose gateway node has reported which deliveries it wrote to the socket.
// First it returns the others to their queues, with their delivery-counts unchanged.
func (ss *sessionTable) changeConnEnd(c *command.ConnEnd, p *plan) {
	for i := range c.Links {
		if l := p.conn.links[c.Links[i].Link]; l != nil {
			ss.dispatcher.returnUnwritten(l, c.Links[i].Unwritten)
			ss.dispatcher.returnUnreceived(l, c.Links[i].Received)
		}
	}
	cause := endLost
	switch c.Cause {
	case command.EndClosed:
		cause = endClosed
		ss.senders.endAttachments(p.conn, true)
	case command.EndFailed:
		// ends like a close, but keeps the record of recent message-ids, because the client may reconnect and
		// resend
		cause = endClosed
	case command.EndReset:
		cause = endReset
	case command.EndForced:
		cause = endForced
	case command.EndSilent:
	}
	ss.endConn(p.conn, cause)
}

// endConn ends a connection. Links that can be resumed are detached and wait for their session, and all other
// links end. Sessions outlive the connection unless the client closed it.
func (ss *sessionTable) endConn(c *conn, cause endCause) {
	ss.entry.steps++
	ss.jobs.endTemporaries(c, cause)
	ss.subscriptions.unpinAll(c)
	for _, number := range sortedKeys(c.links) {
		l := c.links[number]
		if l.session != nil && !l.session.rollBackOnLoss && !l.presettled && cause != endClosed &&
			l.session.links[l.name] == l {
			ss.endpoints.detachLink(l, cause.rule())
		} else {
			ss.endpoints.endLink(l, cause.rule())
		}
	}
	for _, number := range sortedKeys(c.senders) {
		ss.senders.dropSender(c, c.senders[number])
	}
	ss.senders.endAttachments(c, false)
	for _, s := range slices.Clone(c.sessions) {
		ss.loseSession(s, cause)
	}
	ss.clients.removeConn(c)
}

func (ss *sessionTable) checkConnClose(c *command.ConnClose, _ *plan) *command.Refusal {
	if ss.clients.conns[c.Target] == nil {
		return refusal(command.CondNotFound, "there is no such connection; it may have closed")
	}
	return nil
}

func (ss *sessionTable) changeConnClose(c *command.ConnClose, _ *plan) command.Effect {
	const reason = "an operator has closed the connection"
	if target := ss.clients.conns[c.Target]; c.ByGateway {
		ss.entry.emit(target, command.EffectCloseRequested).Reason = reason
	} else {
		ss.forceClose(target, refusal(command.CondForced, reason))
	}
	return command.Effect{}
}

// forceClose ends a connection as if its gateway node had been lost. No report says which deliveries were
// written to the socket, so all of them count as possibly delivered (C8).
func (ss *sessionTable) forceClose(c *conn, why *command.Refusal) {
	ss.entry.emit(c, command.EffectConnEnded).Refusal = why
	ss.endConn(c, endNodeLost)
}
