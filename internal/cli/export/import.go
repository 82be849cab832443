package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/input"
)

const (
	// batchMessages and batchBytes are the approximate limits of one import transaction.
	batchMessages = 1000
	batchBytes    = 8 << 20
)

// ErrUnknown means that the outcome of the last transaction is unknown. The wrapping error names the
// transaction.
var ErrUnknown = errors.New("oncemq: it isn't known whether the last lines were committed")

// ImportOptions configures [Import].
type ImportOptions struct {
	// After is the last line to skip, counted from 1.
	After uint64
	// SkipDuplicates lets the broker skip messages whose duplicate ID it remembers. They count as imported.
	SkipDuplicates bool
	// SkipRoutes stores the messages in the queue itself, whatever its routes. The user must manage the cluster.
	SkipRoutes bool
	// ClearTTL removes the messages' own TTLs and expiry times.
	ClearTTL bool
	// Committing, if not nil, is called before each commit is sent. The point is valid until progress is reported.
	Committing func(ResumePoint)
	// Waiting, if not nil, is called whenever the import begins to wait for the cluster, and the function that it
	// returns when that wait is over. what describes the wait, and may be called from another goroutine.
	Waiting func(what func() string) (end func())
}

// Import sends the messages in the lines of r to a queue, in order, in transactions of about a thousand. It
// calls progress after each outcome. At that point all lines up to Position are imported exactly once, and no
// later line is.
//
// The same holds for the result that is returned with an error, except for ErrUnknown. In that case the lines
// of the next transaction are either all imported or not at all, and the error contains the transaction ID for
// [oncemq.Client.Outcome].
func Import(ctx context.Context, client *oncemq.Client, queue string, r io.Reader, opts ImportOptions,
	progress func(Result),
) (done Result, err error) {
	done.Position = opts.After
	dest := destination{client: client, queue: queue, waiting: opts.Waiting}
	defer dest.close(ctx)
	if err := dest.open(ctx); err != nil {
		return done, err
	}
	in := input.NewLines(input.Interruptible(ctx, r), input.MaxImportLine)
	i := importer{dest: &dest, in: in, done: done, opts: opts, progress: progress}
	for range opts.After {
		switch _, err := i.next(); {
		case errors.Is(err, io.EOF):
			return i.done, fmt.Errorf("cannot skip %d lines: there are only %d (%w)", opts.After, i.at, err)
		case err != nil && !errors.Is(err, input.ErrEncoding): // a line that was refused can be skipped
			return i.done, input.AtLine(i.at, err)
		}
	}
	for more := true; more; {
		if more, err = i.batch(ctx); err != nil {
			return i.done, err
		}
		i.report()
	}
	return i.done, nil
}

type importer struct {
	dest *destination
	in   *input.Lines
	at   uint64 // the last line that was read
	done Result
	opts ImportOptions

	progress func(Result) // may be nil
}

// report must follow each outcome before the next transaction begins, which lets the broker forget that outcome.
func (i *importer) report() {
	if i.progress != nil {
		i.progress(i.done)
	}
}

// next returns the next line, or io.EOF after the last.
func (i *importer) next() ([]byte, error) {
	text, err := i.in.Next()
	i.at = i.in.Number()
	return text, err
}

// batch sends about one transaction's worth of lines; more is false after the last line.
func (i *importer) batch(ctx context.Context) (more bool, err error) {
	messages, more, err := i.read(ctx)
	if err == nil {
		err = i.store(ctx, messages)
	}
	if err != nil {
		return false, err
	}
	i.done.Position = max(i.done.Position, i.at) // empty lines count too
	return more, nil
}

// read reads the lines of one transaction. Empty ones count as lines.
func (i *importer) read(ctx context.Context) (messages []numbered, more bool, err error) {
	for size := 0; len(messages) < batchMessages && size < batchBytes; {
		text, err := i.next()
		if errors.Is(err, io.EOF) {
			return messages, false, nil
		}
		if err == nil && len(bytes.TrimSpace(text)) == 0 {
			continue
		}
		var m *oncemq.Message
		if err == nil && len(text) > batchBytes { // decoding may take seconds
			m, err = input.Await(ctx, func() (*oncemq.Message, error) { return lineMessage(text, i.opts) })
		} else if err == nil {
			m, err = lineMessage(text, i.opts)
		}
		if err != nil {
			return nil, false, fmt.Errorf("line %d: %w; %s", i.at, err, i.committed())
		}
		messages, size = append(messages, numbered{m, i.at}), size+len(text)
	}
	return messages, true, nil
}

// committed describes the import's progress for an error message.
func (i *importer) committed() string {
	if i.done.Position == 0 {
		return "nothing was imported"
	}
	return fmt.Sprintf("lines up to %d were committed", i.done.Position)
}

// lineForm is the remedy for a line that is not a message.
const lineForm = `each line is one message as "oncemq msg export" writes it, such as {"value":{"is":"text"}} or ` +
	`{"data":["BASE64"]}`

// lineMessage returns the message of a line.
func lineMessage(text []byte, opts ImportOptions) (*oncemq.Message, error) {
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return nil, errors.New("not a JSON object; " + lineForm)
	}
	l, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, lineForm)
	}
	b, err := l.message()
	if err == nil && opts.ClearTTL {
		b, err = withoutTTL(b)
	}
	if err == nil {
		b, err = markImported(b, opts)
	}
	if err != nil {
		return nil, err
	}
	return oncemq.ParseMessage(b)
}
