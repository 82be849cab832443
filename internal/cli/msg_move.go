package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// errFull reports that a move's destination is at its limit.
var errFull = errors.New("is too full for the next message: consume some, or raise its limit")

// errDisplaces reports that a move could destroy messages.
var errDisplaces = errors.New("may drop messages to make room, as a ring or by its last-value key: confirm with --yes")

// destination is where a message is moved to: a queue or topic::name, or a topic and the ID of one subscription.
type destination struct{ address, subscription string }

func (d destination) compare(e destination) int {
	return cmp.Or(cmp.Compare(d.address, e.address), cmp.Compare(d.subscription, e.subscription))
}

// checkDestination refuses the source itself, and a whole topic. It leaves all other faults to the node.
func (c *call) checkDestination(queue string, d destination) error {
	if d.subscription != "" || strings.Contains(d.address, "::") {
		return nil
	}
	if d.address == queue {
		return fmt.Errorf("%q is both the source and the destination; name another queue", queue)
	}
	switch _, err := c.address(adminapi.KindQueue, d.address); adminapi.StatusOf(err) {
	case http.StatusConflict:
		return fmt.Errorf("%q is a topic, not a queue; name one of its subscriptions as %q (see oncemq sub ls)",
			d.address, d.address+"::NAME")
	case http.StatusNotFound:
		if c.is("dry-run") { // which never reaches the node's own check
			return err
		}
	}
	c.warnIfUnread(d.address)
	return nil
}

func (c *call) warnIfUnread(queue string) {
	if warning := adminapi.UnreadWarning(c.Context(), c.api, queue); warning != "" {
		c.PrintErrln("warning:", warning)
	}
}

// mover collects the messages of one slice by destination, and adds up the results.
type mover struct {
	*call
	queue string
	batch map[destination][]uint64
	// closed has the destinations that take nothing more, with the error to report or nil. "dlq retry"
	// continues with the other destinations.
	closed map[destination]error
	// retried has the destinations that "dlq retry" has used.
	retried map[destination]bool
	body    []byte // replaces that of the one message, unless it is nil
	end     adminapi.EndMark
	total   adminapi.Moved
	// requested counts the positions that moveAll has dealt with, for a display of its progress.
	requested atomic.Uint64
}

func newMover(c *call, queue string) *mover {
	return &mover{
		call: c, queue: queue, batch: map[destination][]uint64{}, closed: map[destination]error{},
		retried: map[destination]bool{},
	}
}

// move moves each selected message of a queue to the destination that to returns, and skips it if that is zero.
// If to is nil, the messages are removed. It examines only the messages that the queue had at the start, so that
// senders cannot keep it running, and none is moved again after it has come back.
func (c *call) move(queue string, to func(*adminapi.Message) destination) error {
	q, err := c.address(adminapi.KindQueue, queue)
	if err != nil {
		return err
	}
	if to == nil {
		c.warnIfKept(&q)
	}
	var seen atomic.Uint64
	x := newMover(c, queue)
	end := progress(c.Command, "messages", q.Depth, seen.Load)
	err = c.scan(adminapi.Browse{Queue: queue, NoBodies: true}, func(m *adminapi.Message) (taken bool, _ error) {
		if seen.Load() == q.Depth {
			return false, errEnough
		}
		var d destination
		if !x.end.Covers(m.Position) {
			return false, nil
		}
		seen.Add(1)
		if to != nil {
			d = to(m)
		}
		_, closed := x.closed[d]
		hasDestination := d.address != "" && !closed
		if taken = !m.Held && (to == nil || hasDestination); taken {
			x.batch[d] = append(x.batch[d], m.Position)
		}
		return taken, nil
	}, func(slice adminapi.Slice) (err error) {
		if x.end.Incarnation() == 0 {
			x.end, err = adminapi.ParseEndMark(slice.End)
		}
		return cmp.Or(x.flush(slice.Incarnation), err)
	})
	end()
	for _, d := range slices.SortedFunc(maps.Keys(x.closed), destination.compare) {
		err = errors.Join(err, x.closed[d])
	}
	return x.report(seen.Load(), err)
}

// removeAfterQuestion is "msg rm" without --yes. It removes only the very messages that its question has counted.
func (c *call) removeAfterQuestion(queue string) error {
	q, err := c.address(adminapi.KindQueue, queue)
	if err != nil {
		return err
	}
	var (
		seen        atomic.Uint64
		positions   []uint64
		incarnation uint64
	)
	end := progress(c.Command, "messages match", 0, seen.Load)
	err = c.scan(adminapi.Browse{Queue: queue, NoBodies: true}, func(m *adminapi.Message) (taken bool, _ error) {
		if seen.Load() == q.Depth { // senders must not keep the scan going
			return false, errEnough
		}
		seen.Add(1)
		if !m.Held {
			positions = append(positions, m.Position)
		}
		return !m.Held, nil
	}, func(slice adminapi.Slice) error {
		incarnation = slice.Incarnation
		return nil
	})
	end()
	if err == nil && len(positions) > 0 {
		err = c.confirmLoss(true, "Remove %s from queue %s?", input.Counted(len(positions), "message"), queue)
	}
	if err != nil {
		return err
	}
	c.warnIfKept(&q)
	x := newMover(c, queue)
	end = progress(c.Command, "messages", uint64(len(positions)), x.requested.Load)
	err = x.moveAll(incarnation, positions, destination{})
	end()
	return x.report(seen.Load(), err)
}

// moveAll moves the messages at these positions to one destination, in as many requests as that takes.
func (x *mover) moveAll(incarnation uint64, positions []uint64, to destination) error {
	for batch := range slices.Chunk(positions, command.MaxMoved) {
		x.batch[to] = batch
		if err := x.flush(incarnation); err != nil {
			return err
		}
		x.requested.Add(uint64(len(batch)))
	}
	return nil
}

func (x *mover) flush(incarnation uint64) error {
	defer clear(x.batch)
	for _, d := range slices.SortedFunc(maps.Keys(x.batch), destination.compare) {
		// Dead letters with a used duplicate ID do take the routes.
		if x.Name() == "retry" && !x.retried[d] && x.text("reason") != forward.ReasonDuplicateID {
			x.retried[d] = true
			x.warnIfUnread(d.address)
		}
		err := x.moveBatch(incarnation, d)
		switch status := adminapi.StatusOf(err); {
		case x.Name() != "retry" && err != nil:
			return err
		case errors.Is(err, errFull), errors.Is(err, errDisplaces):
			x.closed[d] = err
		case d.subscription != "" && status == http.StatusNotImplemented:
			x.closed[d] = nil
			x.PrintErrf("warning: dead letters of topic %s were skipped: this needs feature level 3; "+
				"upgrade all nodes, then run \"oncemq cluster finalize\"\n", quoteIfUnsafe(d.address))
		case err != nil:
			return err
		}
	}
	return nil
}

func (x *mover) moveBatch(incarnation uint64, d destination) error {
	if err := x.checkDisplacing(d); err != nil {
		return err
	}
	done, err := x.moveOnce(x.queue, adminapi.Move{
		Incarnation: incarnation, Positions: x.batch[d], To: d.address, Subscription: d.subscription,
		Keep: x.Name() == "copy", Key: x.text("key"), Body: x.body,
	})
	x.total.Messages += done.Messages
	x.total.Displaced += done.Displaced
	return err
}

// checkDisplacing refuses a batch that may make its destination drop messages. The node reports a missing destination.
// For a user who may not view it, the move is like any send.
func (x *mover) checkDisplacing(d destination) error {
	if d.address == "" || !x.guardsLoss() {
		return nil
	}
	name, _, _ := cutSubscription(d.address)
	q, err := x.call.queue(name)
	if status := adminapi.StatusOf(err); status == http.StatusForbidden || status == http.StatusNotFound {
		return nil
	} else if err != nil {
		return err
	}
	settings, err := x.policyOf(name)
	if room, displaces := adminapi.RoomBeforeLoss(settings, q.Depth); displaces && uint64(len(x.batch[d])) > room {
		return fmt.Errorf("%s %s %w", q.Kind, quoteIfUnsafe(name), errDisplaces)
	}
	return err
}

func (x *mover) report(seen uint64, err error) error {
	done := map[string]string{"move": "moved", "copy": "copied", "rm": "removed", "retry": "moved back"}[x.Name()]
	moved, displaced := x.total.Messages, ""
	if x.total.Displaced > 0 {
		displaced = fmt.Sprintf(", %d displaced by the destination's last-value key or limit", x.total.Displaced)
	}
	skipped, dry := seen-moved-x.total.Displaced, x.is("dry-run")
	were := map[bool]string{false: "were", true: "would be"}[dry]
	if err != nil {
		return fmt.Errorf("%w; %d messages %s %s before the error%s", err, moved, were, done, displaced)
	}
	return x.printResult(object{"messages": moved, "displaced": x.total.Displaced, "passed_over": skipped, "dry_run": dry},
		"%d messages %s %s%s, %d skipped", moved, were, done, displaced, skipped)
}

func (c *call) moveOnce(queue string, m adminapi.Move) (done adminapi.Moved, err error) {
	if c.is("dry-run") {
		return adminapi.Moved{Messages: uint64(len(m.Positions))}, nil
	}
	done, err = ask(c, adminapi.MoveMessages(queue, m).With(adminapi.Consumed.If(c.Name() == "recv")))
	if err == nil && done.Full {
		err = fmt.Errorf("%s %s %w", map[bool]string{true: "queue", false: "topic"}[m.Subscription == ""], m.To, errFull)
	}
	return done, err
}
