package oncesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// entryFlag is a row beside the place rows that says why this very message must not come again. Python's oncemq.sql
// reads and writes the same.
type entryFlag string

const (
	// flagSent is committed with work that has sent in the broker's transaction. If the message comes again, that
	// transaction was rolled back.
	flagSent entryFlag = "sent"
	// flagRoutine is committed before work that calls a risky routine, and renamed once its result is known.
	flagRoutine entryFlag = "routine"
)

func (e *entry) flagID(f entryFlag) string {
	message := fmt.Sprintf("%s %s %d", e.id, e.place.First, e.place.Position)
	if f == flagSent && e.place.Replay != "" { // a replayed copy does not show that its original was rolled back
		message += " " + e.place.Replay
	}
	return string(f) + "." + received.Hash(message, 32)
}

// setFlag reports whether the flag was set already.
func (e *entry) setFlag(ctx context.Context, q querier, f entryFlag) (wasSet bool, err error) {
	n, err := e.exec(ctx, q, insertRow, placesOf(e.consumer), e.flagID(f), time.Now().UnixMilli())
	return n == 0 && err == nil, err
}

// checkSends returns an error for a handled message whose sends are lost.
func (a attempt) checkSends(ctx context.Context) error {
	if lost, err := a.probe(ctx, a.tx, a.flagID(flagSent)); !lost || a.uses.WorkHasSent() {
		return oncemq.RetryLater(err)
	}
	return oncemq.Reject(fmt.Errorf("oncesql: the work for the ID %q is committed, but its sends were rolled back "+
		"with the broker's transaction: send them by hand, and make the function use an outbox", a.id))
}

// flagSends sets flagSent if the work needs it.
func (a attempt) flagSends(ctx context.Context, q querier) (err error) {
	if a.uses.WorkHasSent() {
		_, err = a.setFlag(ctx, q, flagSent)
	}
	return err
}

// runFlagged is run for a function that may call risky routines.
func (a attempt) runFlagged(ctx context.Context, fn func(context.Context, *sql.Tx) error) error {
	var interrupted bool
	if err := inTx(ctx, a.db, func(tx *sql.Tx) (err error) {
		interrupted, err = a.setFlag(ctx, tx, flagRoutine)
		return err
	}); err != nil {
		return oncemq.RetryLater(err)
	}
	if interrupted {
		fn = func(context.Context, *sql.Tx) error { return errStrayed }
	}
	a.flagged = true
	err := a.run(ctx, fn)
	if errors.Is(err, errUnblocked) || interrupted && err != nil && !errors.Is(err, errStrayed) {
		return err
	}
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	// If this fails, the flag makes a dead letter of the next attempt, unless the message is handled.
	_ = inTx(ctx, a.db, func(tx *sql.Tx) error {
		_, err := a.exec(ctx, tx, "UPDATE {table} SET id = ?"+idRow, // only Clean has the right to delete
			fmt.Sprint("ended.", a.marker), placesOf(a.consumer), a.flagID(flagRoutine))
		return err
	})
	return err
}
