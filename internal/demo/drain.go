package demo

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// drainTimeout is how long a queue that gets no more messages may go without becoming shorter.
const drainTimeout = 90 * time.Second

// depth returns a queue's counters from the first node that answers. It asks them in random order, because a stuck
// one can use up all the time of ctx.
func (d *Demo) depth(ctx context.Context, queue string) (q adminapi.Queue, exists bool, err error) {
	nodes := d.cluster.Nodes()
	for _, i := range rand.Perm(len(nodes)) {
		if q, exists, err = nodes[i].Queue(ctx, queue); err == nil {
			return q, exists, nil
		}
	}
	return q, exists, err
}

// drain waits until the consumers have emptied the queues.
func (d *Demo) drain(ctx context.Context, queues ...string) error {
	for _, queue := range queues {
		if err := awaitEmpty(ctx, queue, d.depth); err != nil {
			return err
		}
	}
	return nil
}

// awaitEmpty polls a queue until it is empty. It gives up when the queue has not become shorter for
// drainTimeout, so a slow machine is not mistaken for a broker that has lost messages.
func awaitEmpty(
	ctx context.Context, queue string, depth func(context.Context, string) (adminapi.Queue, bool, error),
) error {
	lowest, since := uint64(math.MaxUint64), time.Now()
	for {
		q, _, err := depth(ctx, queue)
		switch {
		case err == nil && q.Depth == 0:
			return nil
		case err == nil && q.Depth < lowest:
			lowest, since = q.Depth, time.Now()
		case time.Since(since) >= drainTimeout:
			return errors.Join(fmt.Errorf("queue %s has not become shorter for %v: %d messages left, %d in flight",
				queue, drainTimeout, q.Depth, q.InFlight), err)
		}
		if err := wait(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

// readDeadLetters reports the contents of the dead-letter queues to the checker. They should be empty.
func (d *Demo) readDeadLetters(ctx context.Context) error {
	for _, queue := range allQueues {
		queue = "DLQ." + queue
		q, exists, err := d.depth(ctx, queue)
		if err != nil {
			return fmt.Errorf("looking for dead letters: %w", err)
		}
		if !exists || q.Depth == 0 {
			continue
		}
		if err := d.readDeadLetterQueue(ctx, queue, int(q.Depth)); err != nil {
			return fmt.Errorf("reading %s: %w", queue, err)
		}
	}
	return nil
}

func (d *Demo) readDeadLetterQueue(ctx context.Context, queue string, depth int) error {
	call, cancel := context.WithTimeout(ctx, d.callTimeout)
	defer cancel()
	client, err := d.dial(call, "checker", 0, nil)
	if err != nil {
		return err
	}
	defer d.closeClient(client)
	session, err := client.OpenSession(call, nil)
	if err != nil {
		return err
	}
	receiver, err := session.NewReceiver(call, queue, nil)
	if err != nil {
		return err
	}
	for range depth {
		delivery, err := receiver.Receive(call)
		if err != nil {
			return err
		}
		r, bad := readRecord(delivery.Message)
		d.checker.DeadLetter(queue, r.id, bad == nil)
		if err := delivery.Accept(call); err != nil {
			return err
		}
	}
	return nil
}

// maxBacklog is the queue depth above which the producers wait, so that a slow machine measures failovers
// rather than the draining of a backlog.
const maxBacklog = 2000

// observe shows the progress and watches the backlog until quiet is closed. It fails the run if a node exits
// unexpectedly.
func (d *Demo) observe(ctx context.Context, quiet <-chan struct{}, fail context.CancelCauseFunc) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	progress := d.progress
	if d.cfg.Live {
		tick.Reset(drawEvery)
		progress = func() { d.draw(ctx) }
		defer d.show("")
	}
	poll := time.NewTicker(200 * time.Millisecond)
	defer poll.Stop()
	for {
		select {
		case <-quiet:
			return nil
		case <-ctx.Done():
			return nil
		case ended := <-d.cluster.Unexpected():
			fail(ended.Err)
			return nil
		case <-tick.C:
			progress()
		case <-poll.C:
			call, cancel := context.WithTimeout(ctx, time.Second)
			q, _, err := d.depth(call, ordersQueue)
			if d.ledger != nil && err == nil && q.Depth <= maxBacklog {
				if q.Depth == 0 && d.backlogged.Load() {
					d.watch.abandon()
				}
				q, _, err = d.depth(call, creditQueue) // the slower of the two bookkeepers
			}
			cancel()
			if err == nil { // if no node answers, the previous value stays
				d.backlogged.Store(q.Depth > maxBacklog)
			}
		}
	}
}
