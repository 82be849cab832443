package state

import "github.com/oncemq/oncemq/internal/broker/command"

// These check steps find the session or link that a command names. A command for a link that has ended is ignored,
// unless its client waits for an answer.

func (m *Machine) checkLinkOpen(c *command.LinkOpen, p *plan) checkResult {
	p.session = m.sessions.byID[c.Session]
	return m.endpoints.checkLinkOpen(c, p)
}

func (m *Machine) checkSenderOpen(c *command.SenderOpen, p *plan) checkResult {
	p.session = m.sessions.byID[c.Session]
	return m.endpoints.checkSenderOpen(c, p)
}

func checkLinkEnd(c *command.LinkEnd, p *plan) checkResult { return p.needLink(c.Link) }
func checkAllow(c *command.Allow, p *plan) checkResult     { return p.needLink(c.Link) }
func checkForget(c *command.Forget, p *plan) checkResult   { return p.needLink(c.Link) }

func (p *plan) needLink(number uint32) checkResult {
	p.link = p.conn.links[number]
	return ignoredIf(p.link == nil)
}

func checkWithdraw(c *command.Withdraw, p *plan) checkResult {
	p.link = p.conn.links[c.Link]
	return proceed
}

func checkSettle(c *command.Settle, p *plan) checkResult {
	p.link = p.conn.links[c.Link]
	return proceed
}

// checkSendForget ignores the command unless its sender link numbers its sends.
func checkSendForget(c *command.SendForget, p *plan) checkResult {
	p.sender = p.conn.senders[c.Link]
	return ignoredIf(p.sender == nil || p.sender.stream == nil)
}

// checkSendSkip ignores the command unless it has numbers to skip.
func checkSendSkip(c *command.SendSkip, p *plan) checkResult {
	p.sender = p.conn.senders[c.Link]
	return ignoredIf(p.sender == nil || p.sender.stream == nil || c.Through <= p.sender.stream.last)
}

// checkSenderEnd looks up the records of a sender link. The state has none for most sender links.
func checkSenderEnd(c *command.SenderEnd, p *plan) checkResult {
	p.sender = p.conn.senders[c.Link]
	p.attachment = p.conn.attached[c.Link]
	return ignoredIf(p.sender == nil && p.attachment == nil)
}
