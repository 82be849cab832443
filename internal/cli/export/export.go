package export

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
)

// Result is how far an export or an import has come.
type Result struct {
	// Messages is how many.
	Messages uint64
	// Position is the last message's: of an export its position in the queue, of an import the line that it stands in, from 1.
	Position uint64
}

// askAgain is how long an export goes on asking a node that doesn't answer.
const askAgain = 30 * time.Second

// Export writes the messages that b asks for to w, a line each, in the queue's order. What consumers hold is among
// them; what is settled meanwhile may be missing, and what comes meanwhile may be there. The result says how far it came, also
// with an error: *admin.StatusError where the queue is gone. Once a node has answered, Export outlasts its restart.
func Export(ctx context.Context, node admin.Client, b admin.Browse, w io.Writer) (r Result, err error) {
	out := bufio.NewWriterSize(w, 256<<10)
	r.Position = b.After
	// answered is when a node last did. It is zero at first: a wrong address is an error at once.
	var answered time.Time
	var endWait func() // nil unless the last request failed
	heard := func() {
		if answered = time.Now(); endWait != nil {
			endWait()
			endWait = nil
		}
	}
	defer heard()
	for {
		slice, err := node.Browse(ctx, b, func(m *admin.Message) error {
			heard()
			text, err := Line(b.Queue, m)
			if err != nil {
				return fmt.Errorf("message %d: %w", m.Position, err)
			}
			if _, err := out.Write(append(text, '\n')); err != nil {
				return &writeError{err}
			}
			r.Messages, r.Position = r.Messages+1, m.Position
			b.After = m.Position
			return nil
		})
		var failed *writeError
		var said *admin.StatusError
		switch {
		case err == nil:
			heard()
			if b.Life, b.After = slice.Life, slice.Next; !slice.More {
				return r, out.Flush()
			}
			continue
		case errors.As(err, &failed), errors.Is(err, errValue), ctx.Err() != nil,
			errors.As(err, &said) && said.Code < 500, time.Since(answered) > askAgain:
			return r, errors.Join(err, out.Flush())
		}
		if endWait == nil && node.Waiting != nil {
			endWait = node.Waiting("a node")
		}
		if err := pause(ctx); err != nil {
			return r, errors.Join(err, out.Flush())
		}
	}
}

// Line is a message of a queue as one line of JSON, without its end.
func Line(queue string, m *admin.Message) ([]byte, error) {
	return placeOf(queue, m).write(m.Encoded, m.Overlay)
}

// LineWithArrival is [Line] with the time at which the message entered the queue, if that is known. An export leaves
// it out, because earlier releases refuse to import a key that they do not know.
func LineWithArrival(queue string, m *admin.Message) ([]byte, error) {
	l := placeOf(queue, m)
	if !m.Arrived.IsZero() {
		l.Arrived = m.Arrived.Format(time.RFC3339)
	}
	return l.write(m.Encoded, m.Overlay)
}

func placeOf(queue string, m *admin.Message) line {
	return line{Queue: queue, Position: count(m.Position), DeliveryCount: count(m.Count), Held: m.Held}
}

// writeError is an error of the output.
type writeError struct{ error }

func (e *writeError) Unwrap() error { return e.error }

// pause is between two tries.
func pause(ctx context.Context) error {
	timer := time.NewTimer(200 * time.Millisecond)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
