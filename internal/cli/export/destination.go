package export

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/broker/command"
)

const (
	// batchTries is how often a transaction is sent if it is rolled back, for example because a node was lost.
	batchTries = 10
	// commitGrace is how long a commit in flight may continue after an interruption. Its outcome determines
	// where to resume.
	commitGrace = 1500 * time.Millisecond
	// closeTimeout limits the cleanup after an import. The broker rolls back whatever a closed connection leaves open.
	closeTimeout = 300 * time.Millisecond
)

// numbered is a message and its line, counted from 1.
type numbered struct {
	message *oncemq.Message
	line    uint64
}

// store commits messages in one transaction. If the broker lacks capacity for them, it commits as many as fit,
// in smaller transactions. Otherwise a queue whose limit is below the batch size could never be filled.
func (i *importer) store(ctx context.Context, messages []numbered) error {
	now, err := i.dest.resumeTTLs(ctx, messages)
	if err != nil {
		return fmt.Errorf("%w; %s", err, i.committed())
	}
	for size := len(messages); len(messages) > 0; {
		part := messages[:min(size, len(messages))]
		first, last := part[0].line, part[len(part)-1].line
		err := i.commit(ctx, part)
		refusal := limitRefusal(err)
		switch {
		case err == nil:
			i.done.Messages += uint64(len(part))
			i.done.Expired += countExpired(part, now)
			i.done.Position = last
			messages = messages[len(part):]
			if len(messages) > 0 {
				i.report()
			}
		case refusal != "" && len(part) > 1:
			size = len(part) / 2
		case refusal != "":
			return fmt.Errorf("no capacity for line %d: %s; this run imported %d messages",
				first, refusal, i.done.Messages)
		default:
			return fmt.Errorf("lines %d to %d: %w", first, last, err)
		}
	}
	return nil
}

// limitRefusal returns the broker's explanation if a limit or quota has rolled a transaction back, and "" otherwise.
func limitRefusal(err error) string {
	tx, ok := errors.AsType[*oncemq.TxError](err)
	if !ok || tx.Outcome != oncemq.RolledBack || tx.Err == nil {
		return ""
	}
	// The reason is a stored constant, which the broker sends at the start of its description.
	for _, reason := range []string{command.ReasonLimit, command.ReasonTooLarge} {
		if _, why, found := strings.Cut(tx.Err.Error(), reason+": "); found {
			return why
		}
	}
	return ""
}

// destination sends transactions to one queue.
type destination struct {
	client  *oncemq.Client
	queue   string
	waiting func(what func() string) (end func()) // may be nil

	session *oncemq.Session
	sender  *oncemq.Sender
}

func (d *destination) open(ctx context.Context) (err error) {
	defer d.waitFor("the cluster to open " + d.queue)()
	if d.session, err = d.client.OpenSession(ctx, nil); err == nil {
		d.sender, err = d.session.NewSender(ctx, d.queue, nil)
	}
	return err
}

func (d *destination) close(ctx context.Context) {
	if d.session != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		_ = d.session.Close(ctx) // every transaction has been decided or reported
	}
}

// waitFor announces a wait. While the client has no connection, that is the real cause.
func (d *destination) waitFor(what string) (end func()) {
	if d.waiting == nil {
		return func() {}
	}
	return d.waiting(func() string {
		if d.client.Addr() == "" {
			return "a node: the connection was lost"
		}
		return what
	})
}

// commit sends messages in one transaction, and again if that is rolled back for a reason that may pass.
func (i *importer) commit(ctx context.Context, messages []numbered) error {
	for try := 1; ; try++ {
		tx, err := i.dest.fill(ctx, messages)
		if err == nil {
			err = i.decide(ctx, tx, messages[len(messages)-1].line)
		}
		if !errors.Is(err, oncemq.ErrRolledBack) || limitRefusal(err) != "" || try == batchTries {
			return err
		}
		if err := pause(ctx); err != nil {
			return err
		}
	}
}

// decide announces and commits tx, which ends with the line last.
func (i *importer) decide(ctx context.Context, tx *oncemq.Tx, last uint64) error {
	point := ResumePoint{Before: i.done.Position, After: last, Tx: tx.ID()}
	if i.opts.Committing != nil {
		i.opts.Committing(point)
	}
	err := i.dest.decide(ctx, tx)
	if errors.Is(err, ErrUnknown) {
		return fmt.Errorf("%w; continue with --resume %s", err, point)
	}
	if err != nil {
		i.report()
	}
	return err
}

// fill returns an open transaction with the messages.
func (d *destination) fill(ctx context.Context, messages []numbered) (*oncemq.Tx, error) {
	const why = "it is full, the user is over a quota, or the cluster is short of memory or disk space"
	end := d.waitFor("the cluster to begin a transaction")
	tx, err := d.session.Begin(ctx)
	end()
	if err != nil {
		return nil, err
	}
	credit := d.queue + " to accept more messages: " + why
	for _, m := range messages {
		end := d.waitFor(credit) // for each message, so that slow progress does not look like none
		err = tx.Send(ctx, d.sender, m.message)
		end()
		if err != nil {
			break
		}
	}
	if err == nil {
		return tx, nil
	}
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = fmt.Errorf("%s accepts no more messages: %s", d.queue, why)
		if d.client.Addr() == "" {
			err = errors.New("no node answers")
		}
	}
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	_ = tx.Rollback(cleanup) // no commit was sent, so the transaction cannot take effect
	return nil, err
}

// decide commits tx. If the outcome is unknown, it asks for as long as ctx and the client last.
func (d *destination) decide(ctx context.Context, tx *oncemq.Tx) error {
	defer d.waitFor("the cluster to commit")()
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(commitGrace, cancel) })()
	err := tx.Commit(lasting)
	if !errors.Is(err, oncemq.ErrOutcomeUnknown) {
		return err
	}
	for ctx.Err() == nil {
		outcome, asked := d.client.Outcome(ctx, tx.ID())
		switch {
		case asked == nil && outcome == oncemq.Committed:
			return nil
		case asked == nil:
			return oncemq.ErrRolledBack
		case errors.Is(asked, oncemq.ErrExpired):
			return fmt.Errorf("%w: transaction %s: %w", ErrUnknown, tx.ID(), asked)
		}
		if errors.Is(asked, oncemq.ErrClosed) || pause(ctx) != nil {
			break
		}
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}

// countExpired counts the messages whose expiry time has passed. The broker ignores that time if there is a TTL.
func countExpired(messages []numbered, now time.Time) (count uint64) {
	for _, x := range messages {
		if m := x.message; m.TTL == 0 && m.ExpiresAt.UnixMilli() > 0 && !m.ExpiresAt.After(now) {
			count++
		}
	}
	return count
}
