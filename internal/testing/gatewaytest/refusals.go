package gatewaytest

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/refused"
)

// noted checks that a request has failed, and that monitoring has heard of this reason and no other.
func (n *node) noted(err error, reason refused.Reason, address string) {
	n.t.Helper()
	if err == nil || len(n.refusals) == 0 {
		n.t.Errorf("want %s at %q; the error is %v, and the notes are %v", reason, address, err, n.refusals)
	}
	for _, r := range n.refusals {
		if r.Reason != reason || r.User != user || (address != "" && r.Address != address) {
			n.t.Errorf("want %s at %q, got %+v", reason, address, r)
		}
	}
	n.refusals = nil
}

func eachRefusalIsNoted(n *node) {
	n.fill("theirs", "1")
	n.operate(&command.PolicyPut{Pattern: "missing", Values: []command.PolicyValue{{Setting: command.AutoCreate}}})
	n.operate(&command.PolicyPut{Pattern: "tiny", Values: []command.PolicyValue{{Setting: command.MaxBytes, Number: 500}}})
	n.setAccess(command.Limits{MessageBytes: 2000, Links: 2}, use("missing"), use("q"), use("tiny"))
	for _, send := range []struct {
		to     string
		size   int
		reason refused.Reason
	}{
		{"theirs", 1, refused.Permission},
		{"missing", 1, refused.NotFound},
		{"tiny", 600, refused.TooLarge},
		{"q", 2001, refused.TooLarge},
	} {
		n.noted(n.dialAs(user).Send(send.to, text(send.size)), send.reason, send.to)
		c := n.dialAs(user)
		n.ok(c.Begin())
		err := c.Send(send.to, text(send.size))
		if err == nil {
			err = c.Commit()
		}
		n.noted(err, send.reason, send.to)
	}
	n.noted(n.dialAs(user).Consume("theirs", 1), refused.Permission, "theirs")
	n.noted(n.dialAs(user).Consume("missing", 1), refused.NotFound, "missing")
	c := n.dialAs(user)
	n.ok(c.Consume("q", 1))
	n.ok(c.Consume("q", 1))
	n.noted(c.Consume("q", 1), refused.Limit, "")
}

func ordinaryWorkNotesNoRefusal(n *node) {
	n.ok(n.transfer().Commit())
	n.operate(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{{Setting: command.MaxMessages, Number: 1}}})
	c := n.dial()
	n.ok(c.Send("q", "1"))
	if c.Send("q", "2") == nil || len(n.refusals) > 0 { // a full queue has its own alert
		n.t.Errorf("the notes are %v", n.refusals)
	}
}
