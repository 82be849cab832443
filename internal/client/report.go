package client

import (
	"slices"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

const addressOutbox = "$oncemq.outbox"

// ReportBlocked starts to send a relay's report (docs/reference/amqp-extensions.md), if a node is connected that takes
// those. It tries once, on a session that does not outlive the connection, and ignores a failure.
func (c *Client) ReportBlocked(text string) {
	if !c.isOpen() || !slices.Contains(c.conn.Remote().OfferedCapabilities, amqp.CapOutboxReports) {
		return
	}
	s := c.OpenPlainSession()
	s.NewSender(addressOutbox, "").Send(message.AppendAMQPValue(nil, text)).whenDone(s.Close)
}
