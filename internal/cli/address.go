package cli

import (
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/input"
)

// queue returns the address of that name, whether it is a queue or a topic.
func (c *call) queue(name string) (adminapi.Queue, error) { return ask(c, adminapi.GetQueue(name)) }

// address returns the address of that name, which must be of the given kind.
func (c *call) address(kind, name string) (adminapi.Queue, error) {
	return ask(c, adminapi.GetQueue(name).With(adminapi.OfKind(kind)))
}

// peek is like address, but returns nil if the user may not view the address. The user may still be allowed to change
// it, and the node then checks the kind.
func (c *call) peek(kind, name string) (*adminapi.Queue, error) {
	q, err := c.address(kind, name)
	if adminapi.StatusOf(err) == http.StatusForbidden && !c.is("dry-run") {
		return nil, nil
	}
	return &q, err
}

// deleteAddress deletes a queue or topic in one step, however many messages it has.
func (c *call) deleteAddress(kind, name string) error {
	q, err := c.peek(kind, name)
	switch {
	case err != nil:
		return err
	case c.is("dry-run"):
		return c.printDryRun(name, "deleted", q.Depth)
	case q == nil:
		err = c.confirmLoss(true, "Delete %s %s with everything in it? You may not view how much that is.", kind, name)
	case kind == adminapi.KindTopic && (q.Subscriptions > 0 || q.Depth > 0):
		err = c.confirmLoss(q.Depth > 0, "Delete topic %s with %s and %s?",
			name, input.Counted(q.Subscriptions, "subscription"), input.Counted(q.Depth, "message"))
	case q.Depth > 0:
		err = c.confirmLoss(true, "Delete queue %s with %s?", name, input.Counted(q.Depth, "message"))
	}
	if err != nil {
		return err
	}
	c.warnIfKept(q)
	return c.removeMessages(adminapi.DeleteQueue(name).With(adminapi.OfKind(kind)), "deleted", "", seenIn(q))
}

// purgeAddress removes the messages that no consumer holds, in one step.
func (c *call) purgeAddress(kind, name string) error {
	q, err := c.peek(kind, name)
	if err != nil {
		return err
	}
	what, from, loses, said := "all waiting messages", kind+" "+name, true, seenIn(q)
	if q != nil {
		waiting := q.Depth - min(q.Depth, q.InFlight)
		if c.is("dry-run") {
			return c.printDryRun(name, "purged", waiting)
		}
		what, loses = input.Counted(waiting, "message"), waiting > 0 || kind == adminapi.KindTopic
		if kind == adminapi.KindTopic {
			// A message that one subscription's consumer holds may still wait in another.
			what = "up to " + input.Counted(q.Depth, "message")
			from += " and its " + input.Counted(q.Subscriptions, "subscription")
		} else {
			said.Messages = waiting
			from += alsoReturned(q.InFlight)
		}
	}
	if q == nil || q.Depth > 0 {
		if err := c.confirmLoss(loses, "Remove %s from %s?", what, from); err != nil {
			return err
		}
	}
	c.warnIfKept(q)
	unit := ""
	if kind == adminapi.KindTopic {
		unit = ", counted once for each subscription"
	}
	return c.removeMessages(adminapi.PurgeQueue(name).With(adminapi.OfKind(kind)), "purged", unit, said)
}

// alsoReturned ends the question of a purge, which keeps a message only if a consumer still holds it then.
func alsoReturned(held uint64) string {
	if held == 0 {
		return ""
	}
	return fmt.Sprintf(", and any of the %d in flight that a consumer returns first", held)
}

func (c *call) printDryRun(name, done string, messages uint64) error {
	return c.printResult(object{"name": name, "removed": messages, "dry_run": true},
		"%s would be %s: %s", name, done, input.Counted(messages, "message"))
}

func seenIn(q *adminapi.Queue) *adminapi.Seen {
	if q == nil {
		return nil
	}
	return &adminapi.Seen{Messages: q.Depth, Mark: q.Mark}
}

const askAgain = "Since the count, messages have arrived or come back in %s. Go on, and remove whatever is there?"

// doRemoval makes a request that removes messages of the first argument. If there are others than the user was told, it
// asks again. said is nil if the user has agreed to an unknown number.
func (c *call) doRemoval(r adminapi.Request[adminapi.Done], said *adminapi.Seen) (adminapi.Done, error) {
	if said != nil && c.guardsLoss() {
		done, err := ask(c, r.With(said.Only()...))
		if adminapi.StatusOf(err) != http.StatusPreconditionFailed {
			return done, err
		}
		if err := c.confirmLoss(true, askAgain, c.args[0]); err != nil {
			return done, err
		}
	}
	return ask(c, r)
}

// removeMessages is doRemoval, and prints the number of messages, followed by unit.
func (c *call) removeMessages(r adminapi.Request[adminapi.Done], done, unit string, said *adminapi.Seen) error {
	answer, err := c.doRemoval(r, said)
	if err != nil {
		return err
	}
	return c.printResult(answer, "%s was %s: %s%s", answer.Name, done, input.Counted(answer.Removed, "message"), unit)
}
