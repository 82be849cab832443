package oncesql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq"
)

const (
	// creditWait is how long a send waits for an address that holds its senders back. All other rows wait with it.
	creditWait = 100 * time.Millisecond
	// A courier keeps a link to each address, because on the anonymous relay one full address would stop all sends. It
	// gives its links up after linkLifetime, or once it has more than maxLinks.
	linkLifetime = time.Minute
	maxLinks     = 1000
	// maxRemembered limits the addresses of which a relay remembers something. Forgetting only costs attempts.
	maxRemembered = 10_000

	condDuplicate = "amqp:precondition-failed" // from an address with on-duplicate=reject
	condLimit     = "amqp:resource-limit-exceeded"
)

var errHeldBack = errors.New("the address or the broker is full, and holds its senders back")

// courier takes a relay's rows to the broker.
type courier struct {
	client *oncemq.Client
	warn   func(what string, err error)
	closed map[string]closure // by the label of an address

	session *oncemq.Session // nil before the first message, and after an error
	renewAt time.Time
	links   map[string]bool // the addresses to which session has a link
}

// closure is a refusal that other rows for the same address would probably get too, so that they are not tried.
type closure struct {
	reason string
	// size is that of the refused message. One of half the size is still tried, because it may fit. It is 0 if the
	// address takes nothing.
	size int64
}

// deliver gives each row of the batch a fate. It starts with step rows at once, and doubles that while the broker takes
// them. After a refusal it goes on with single rows, to find the cause. It stops when mayGoOn returns an error.
func (c *courier) deliver(ctx context.Context, batch []*row, step int, mayGoOn func() error) error {
	for _, x := range batch {
		if err := x.parse(); err != nil {
			x.block(refused, "the message is unreadable: "+err.Error())
		}
	}
	for rows := c.sendable(batch); len(rows) > 0; rows = c.sendable(batch) {
		if err := c.open(ctx); err != nil {
			return err
		}
		rows = rows[:min(step, len(rows))]
		switch err := c.send(ctx, rows, mayGoOn); {
		case err == nil:
			for _, x := range rows {
				x.fate = done
			}
			step = min(2*step, backlogRows)
		case !isRefusal(err):
			return err
		case len(rows) > 1:
			step = 1
		default:
			c.judge(rows[0], err)
		}
	}
	return nil
}

func (x *row) block(f fate, reason string) { x.fate, x.reason = f, reason }

// sendable blocks the pending rows that have to wait, and returns the others.
func (c *courier) sendable(batch []*row) (rows []*row) {
	blocked := make(map[int64]bool) // by order key
	for _, x := range batch {
		if x.fate == pending {
			if x.behind || blocked[x.order] {
				x.block(followed, "an earlier message of its group is blocked")
			} else if why, closed := c.closureOf(x); closed && 2*x.size > why.size {
				x.block(untried, why.reason)
			}
		}
		if x.fate == pending {
			rows = append(rows, x)
		} else if x.fate != done {
			blocked[x.order] = true
		}
	}
	return rows
}

func (c *courier) closureOf(x *row) (why closure, closed bool) {
	if len(c.closed) > 0 {
		why, closed = c.closed[label(x.address)]
	}
	return why, closed
}

// isRefusal reports whether err says that a send had no effect, and may be the fault of its rows or their addresses.
func isRefusal(err error) bool {
	if errors.Is(err, oncemq.ErrOutcomeUnknown) || errors.Is(err, oncemq.ErrClosed) {
		return false
	}
	_, isBrokers := errors.AsType[*oncemq.Error](err)
	return isBrokers || errors.Is(err, oncemq.ErrRolledBack) || errors.Is(err, errHeldBack)
}

// judge gives a row its fate after the broker has refused it.
func (c *courier) judge(x *row, err error) {
	if refusal, ok := errors.AsType[*oncemq.Error](err); ok && refusal.Condition == condDuplicate {
		x.fate = done
		return
	}
	if errors.Is(err, oncemq.ErrTemporaryGone) {
		c.warn("a message is dropped from the outbox", fmt.Errorf("row %d: %w", x.seq, err))
		x.fate = done
		return
	}
	x.block(refused, err.Error())
	if len(c.closed) >= maxRemembered {
		clear(c.closed)
	}
	if errors.Is(err, errHeldBack) {
		c.closed[label(x.address)] = closure{reason: x.reason}
	} else if oncemq.IsRetryLater(err) {
		c.closed[label(x.address)] = closure{reason: x.reason, size: x.size}
	}
}

// send stores all of the rows or none. With pipelined sends, a later one could be stored after an earlier is refused.
func (c *courier) send(ctx context.Context, rows []*row, mayGoOn func() error) error {
	if len(rows) == 1 { // outside a transaction, a refusal comes with its condition
		if err := mayGoOn(); err != nil {
			return err
		}
		var receipt *oncemq.Receipt
		err := c.offer(ctx, rows[0], func(ctx context.Context, to *oncemq.Sender, m *oncemq.Message) (err error) {
			receipt, err = to.SendAsync(ctx, m)
			return err
		})
		if err != nil {
			return err
		}
		return receipt.Wait(ctx)
	}
	return c.session.InTx(ctx, func(tx *oncemq.Tx) error {
		for _, x := range rows {
			if err := c.offer(ctx, x, tx.Send); err != nil {
				return err
			}
		}
		return mayGoOn()
	})
}

// offer passes a row's message to send, which waits for credit.
func (c *courier) offer(
	ctx context.Context, x *row, send func(context.Context, *oncemq.Sender, *oncemq.Message) error,
) error {
	m, err := x.message()
	if err != nil {
		return errors.Join(oncemq.ErrRolledBack, err)
	}
	to, err := c.session.Sender(ctx, x.address)
	if err != nil {
		if refusal, ok := errors.AsType[*oncemq.Error](err); ok && refusal.Condition == condLimit {
			c.renewAt = time.Time{} // its own links may have used up a quota
		}
		return err
	}
	c.links[x.address] = true
	brief, cancel := context.WithTimeout(ctx, creditWait)
	defer cancel()
	if err = send(brief, to, m); errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil && c.client.IsConnected() {
		return errHeldBack
	}
	return err
}

// open opens a session, unless there is one.
func (c *courier) open(ctx context.Context) (err error) {
	if c.session == nil {
		c.session, err = c.client.OpenSession(ctx, nil)
		c.renewAt = time.Now().Add(linkLifetime)
		c.links = make(map[string]bool)
	}
	return err
}

// renew gives up the links if that is due.
func (c *courier) renew(ctx context.Context) {
	if len(c.links) > maxLinks || time.Now().After(c.renewAt) {
		c.close(ctx)
	}
}

// close does not wait for a broker that is down, because the relay must go on renewing its claim.
func (c *courier) close(ctx context.Context) {
	if c.session != nil {
		ctx, cancel := context.WithTimeout(ctx, closeTimeout)
		defer cancel()
		_ = c.session.Close(ctx) // if ctx has ended, the client finishes closing in the background
		c.session = nil
	}
}
