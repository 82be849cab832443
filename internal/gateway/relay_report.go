package gateway

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/refused"
)

// ReportBlocked passes the text of a message to AddressOutbox on to the operator's monitoring. It needs no permission,
// and neither asks nor changes the state.
func (c *Conn) ReportBlocked(text string) *Refusal {
	report, err := refused.ParseReport(text)
	if err != nil {
		return refuse(command.CondInvalid, err.Error())
	}
	for i := range report.Blocked {
		b := &report.Blocked[i]
		b.Address, _ = command.CutPrefix(b.Address)
		if _, queue, qualified := strings.Cut(b.Address, "::"); qualified {
			b.Address = queue
		}
		if b.Address == unreadableAddress || checkAddress(b.Address) != nil { // nobody could have the permission to view it
			b.Address = ""
		}
	}
	if c.opts.NoteBlocked != nil {
		c.opts.NoteBlocked(c.opts.Principal, report)
	}
	return nil
}

// unreadableAddress is what an outbox has for a row whose message cannot be read.
const unreadableAddress = "?"
