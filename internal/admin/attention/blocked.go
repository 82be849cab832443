package attention

import (
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/refused"
)

// ReasonBlocked is the reason of a problem that stands for the blocked rows of an outbox.
const ReasonBlocked = "blocked"

// DescribeBlocked explains a relay's report. Only with details does it have the user, the host, and the relay's own
// texts.
func DescribeBlocked(b *refused.Blocked, details bool) Concern {
	outbox, target := "an outbox", "without a valid address"
	if details {
		outbox = fmt.Sprintf("the outbox %q of user %q at %s", b.Table, b.User, b.Host)
	}
	if b.Address != "" {
		target = fmt.Sprintf("for %q", b.Address)
	}
	c := Concern{
		Reason: ReasonBlocked, Address: b.Address, Age: uint64(b.Age.Seconds()),
		Text: fmt.Sprintf("%s has %s %s, and the first has waited for %v",
			outbox, input.Counted(b.Rows, "blocked row"), target, b.Age.Round(time.Second)),
		Cures: []Cure{{Text: "the program's log has the cause; once that has gone, the relay sends the rows by itself"}},
	}
	if details {
		c.Text += ": " + strings.Map(printable, b.Error)
		c.Cures = []Cure{
			{Text: "remove that cause; the relay then sends the rows by itself"},
			{Text: fmt.Sprintf("or, to drop the first message, delete the row with seq %d from that table", b.Seq)},
		}
	}
	return c
}
