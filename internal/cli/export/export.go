package export

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/state"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Result reports the progress of an export or import.
type Result struct {
	// Messages is the number of messages exported or imported.
	Messages uint64
	// Position identifies the last message: its queue position in an export, or its line number, from 1, in an
	// import.
	Position uint64
	// Expired counts the imported messages whose expiry time had passed, by the cluster's clock.
	Expired uint64
	// Hidden is set if an export has left out records that its user may not read.
	Hidden bool
}

// retryTimeout is how long an export keeps retrying a node that does not answer.
const retryTimeout = 30 * time.Second

// Export writes the messages that b selects to w, one per line, in queue order. Messages that consumers have
// acquired are included. Messages that are settled during the export may be missing, and ones that arrive may
// be included. Once a node has answered, Export survives a restart of that node.
//
// The result is valid even with an error. If the queue is gone, the error is an *adminapi.StatusError.
func Export(ctx context.Context, node adminapi.Client, b adminapi.Browse, w io.Writer) (r Result, err error) {
	out := bufio.NewWriterSize(w, 256<<10)
	r.Position = b.After
	// answered is the time of the last response. It starts at zero so that a wrong address fails at once.
	var answered time.Time
	var endWait func() // nil unless the last request failed
	markAnswered := func() {
		answered = time.Now()
		if endWait != nil {
			endWait()
			endWait = nil
		}
	}
	defer markAnswered()
	for {
		slice, err := node.Browse(ctx, b, func(m *adminapi.Message) error {
			markAnswered()
			if err := r.write(out, b.Queue, m); err != nil {
				return err
			}
			b.After = m.Position
			return nil
		})
		var failed *writeError
		var status *adminapi.StatusError
		switch {
		case err == nil:
			markAnswered()
			b.Incarnation, b.After = slice.Incarnation, slice.Next
			r.Hidden = r.Hidden || slice.Hidden
			if !slice.More {
				return r, out.Flush()
			}
			continue
		case errors.As(err, &failed), errors.Is(err, errValue), ctx.Err() != nil,
			errors.As(err, &status) && status.Code < 500, time.Since(answered) > retryTimeout:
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

// FromStopped is Export for a stopped node. It leaves out the messages that are known to have arrived before since,
// which is in ms since 1970.
func FromStopped(
	ctx context.Context, node admin.Stopped, of state.BrowseQuery, since int64, w io.Writer,
) (r Result, err error) {
	out := bufio.NewWriterSize(w, 256<<10)
	r.Position = of.After
	err = node.Each(ctx, of, func(m *adminapi.Message) error {
		if !m.Arrived.IsZero() && m.Arrived.UnixMilli() < since {
			return nil
		}
		return r.write(out, of.Name, m)
	})
	return r, errors.Join(err, out.Flush())
}

// write writes a message's line, and counts it.
func (r *Result) write(out io.Writer, queue string, m *adminapi.Message) error {
	text, err := Line(queue, m)
	if err != nil {
		return fmt.Errorf("message %d: %w", m.Position, err)
	}
	if _, err := out.Write(append(text, '\n')); err != nil {
		return &writeError{err}
	}
	r.Messages, r.Position = r.Messages+1, m.Position
	return nil
}

// Line returns a message as one line of JSON, without the newline. It records when the TTL and delay end, so that
// an import does not start them again.
func Line(queue string, m *adminapi.Message) ([]byte, error) {
	passage := forward.Passage{
		Step: forward.Export, Now: time.Now().UnixMilli(), Delayed: m.Delayed && !m.Backoff,
		Expires: max(0, m.Expires.UnixMilli()), Due: max(0, m.Due.UnixMilli()), // the zero time is before 1970
	}
	return placeOf(queue, m).encode(viewOf(m, &passage))
}

// viewOf returns a message with its overlay applied, and then the passage unless that is nil. A malformed message is
// returned as it is.
func viewOf(m *adminapi.Message, passage *forward.Passage) []byte {
	s, err := msgcodec.ParseSections(m.Encoded, limits)
	if err != nil {
		return m.Encoded
	}
	unmarkImported(&s)
	forward.View(&s, m.Overlay)
	if passage != nil {
		passage.Apply(&s)
	}
	return s.Join()
}

// LineAsSent is like [Line], but shows the TTL and the delay as they were sent.
func LineAsSent(queue string, m *adminapi.Message) ([]byte, error) {
	return placeOf(queue, m).encode(viewOf(m, nil))
}

// LineWithArrival is like [LineAsSent], but adds the time at which the message
// entered the queue. An export leaves that out, because earlier releases refuse to import a key that they do not know.
func LineWithArrival(queue string, m *adminapi.Message) ([]byte, error) {
	l := placeOf(queue, m)
	if !m.Arrived.IsZero() {
		l.Arrived = m.Arrived.Format(time.RFC3339)
	}
	return l.encode(viewOf(m, nil))
}

func placeOf(queue string, m *adminapi.Message) line {
	return line{Queue: queue, Position: count(m.Position), DeliveryCount: count(m.Count), Held: m.Held}
}

// writeError marks a failure to write the output, which is not retried.
type writeError struct{ error }

func (e *writeError) Unwrap() error { return e.error }

// pause waits between two attempts.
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
