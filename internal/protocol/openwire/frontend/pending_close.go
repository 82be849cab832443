package frontend

import (
	"cmp"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// closeWait is how long a close waits for messages that are held back. After 15 s, the client's close would return
// as if they were stored.
const closeWait = 10 * time.Second

// pendingClose is a close that waits for messages which are held back.
type pendingClose struct {
	until   time.Time
	failure *gateway.Refusal
}

// onClientClose answers once the client's work is applied and its client ID is free, so that the application can go on
// at any node as soon as close returns.
func (c *conn) onClientClose(r *request, p *openwire.RemoveInfo) {
	g := &pendingClose{until: c.gw.Now().Add(closeWait)}
	c.pendingClose = g
	c.active = false
	c.sessions.removeAll(p)
	c.producers.queued.whenDone(func() {
		c.pendingClose = nil
		c.temporaries.deleteOwn()
		c.gw.Catalog().ClaimClientID("", false, func(no *gateway.Refusal) { r.finish(cmp.Or(g.failure, no)) })
	})
}

// failOverdueClose drops the messages that a close has waited for in vain, and makes it throw.
func (c *conn) failOverdueClose(now time.Time) {
	g := c.pendingClose
	if g == nil || now.Before(g.until) {
		return
	}
	g.failure = refusal(command.CondLimit, "%d messages were not stored, because a full queue or a limit still held "+
		"them back when the connection was closed", c.producers.queued.count)
	c.gw.LogRefusal(g.failure.Description)
	for len(c.producers.waiting) > 0 {
		c.producers.waiting[0].dropQueue(g.failure)
	}
}

func (c *conn) onShutdown() {
	if n := c.producers.queued.count; n > 0 {
		c.gw.LogRefusal(fmt.Sprintf("%d messages were dropped, because the client left while they were held back", n))
	}
	c.gw.Ledger().Close(c.reconnected)
	c.gw.Close(command.EndClosed, gateway.ByPeer)
}
