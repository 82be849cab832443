package input

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// The size limits of inputs, in bytes. docs/reference/limits.md states them.
const (
	// MaxSettings applies to a node's settings file and to the contexts file.
	MaxSettings = 1 << 20
	// MaxDefinitions applies to a definitions file.
	MaxDefinitions = 16 << 20
	// MaxPEM applies to a file of certificates or keys.
	MaxPEM = 4 << 20
	// MaxSecret applies to the line that has a password or a token.
	MaxSecret = 64 << 10
	// MaxImportLine applies to a line of an import file: a message of 64 MiB in base64, twice.
	MaxImportLine = 256 << 20
	// MaxSendBody applies to the standard input of "msg send". The admin API takes no larger message.
	MaxSendBody = 512 << 10
	// MaxBenchResult applies to a result that "bench compare" reads.
	MaxBenchResult = 16 << 20
)

// Await returns the result of work, or the error of ctx as soon as that ends. It is for work that cannot be cancelled.
// Abandoned work runs on, so it must not touch anything that the caller uses afterwards.
func Await[T any](ctx context.Context, work func() (T, error)) (T, error) {
	if ctx.Done() == nil {
		return work()
	}
	var none, result T
	done := make(chan error, 1)
	if ctx.Err() == nil {
		go func() {
			var err error
			result, err = work()
			done <- err
		}()
	}
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// Interruptible returns a reader of r whose reads end when ctx does, even if r blocks.
func Interruptible(ctx context.Context, r io.Reader) io.Reader {
	var own []byte // an abandoned read must not write to the caller's buffer
	return readerFunc(func(p []byte) (int, error) {
		if len(own) < len(p) {
			own = make([]byte, len(p))
		}
		buffer := own[:len(p)]
		n, err := Await(ctx, func() (int, error) { return r.Read(buffer) })
		return copy(p, buffer[:n]), err
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// Open opens a file for reading; see [Path] for its name. Opening and reading end when ctx does, also for a named pipe.
func Open(ctx context.Context, name string) (io.ReadCloser, error) {
	name, err := Path(name)
	if err != nil {
		return nil, err
	}
	f, err := Await(ctx, func() (*os.File, error) { return os.Open(name) })
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{Interruptible(ctx, f), f}, nil
}

// ReadFile is [Read] for a file. Errors name the file, and wrap fs.ErrNotExist if it is missing.
func ReadFile(ctx context.Context, name string, limit int64) ([]byte, error) {
	return FromFile(ctx, name, func(r io.Reader) ([]byte, error) { return Read(r, limit) })
}

// FromFile opens a file for read, and adds the file's name to an error.
func FromFile[T any](ctx context.Context, name string, read func(io.Reader) (T, error)) (result T, err error) {
	f, err := Open(ctx, name)
	if err != nil {
		return result, err
	}
	defer func() { _ = f.Close() }() // it was only read
	if result, err = read(f); err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return result, err
}

// Read returns all of r as UTF-8, without byte-order marks and with LF after each line. It refuses more than limit
// bytes, and text that [Lines] refuses.
func Read(r io.Reader, limit int64) ([]byte, error) { return read(r, limit, false) }

// ReadPEM returns a file of certificates or keys in the form that encoding/pem needs. Lines may be indented. The
// text around the PEM blocks may have any encoding, because nothing reads it.
func ReadPEM(name string) ([]byte, error) {
	return FromFile(context.Background(), name, func(r io.Reader) ([]byte, error) { return read(r, MaxPEM, true) })
}

// PEM is ReadPEM for a reader, with a limit in bytes.
func PEM(r io.Reader, limit int64) ([]byte, error) { return read(r, limit, true) }

func read(r io.Reader, limit int64, pem bool) ([]byte, error) {
	raw, err := Bytes(r, limit)
	if err != nil {
		return nil, err
	}
	text := make([]byte, 0, len(raw)+1)
	for lines := NewLines(bytes.NewReader(raw), 2*limit); ; {
		line, err := lines.Next()
		switch {
		case errors.Is(err, io.EOF):
			return text, nil
		case pem && !hidesPEM(line):
			line = bytes.TrimSpace(line)
		case err != nil:
			return nil, AtLine(lines.Number(), err)
		}
		text = append(append(text, line...), '\n')
	}
}

// hidesPEM reports whether encoding/pem might skip a block because of this line: it has a lone CR, half of a UTF-16
// character, or dashes in UTF-16 that was appended to UTF-8.
func hidesPEM(line []byte) bool {
	text := strings.TrimSpace(string(line))
	return strings.Contains(text, "\r") || strings.Contains(text, "\uFFFD") || strings.Contains(text, "-\x00-")
}

// Bytes returns all of r unchanged. It refuses more than limit bytes without reading the rest.
func Bytes(r io.Reader, limit int64) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(raw)) > limit {
		return nil, fmt.Errorf("it is larger than the limit of %s; check that it is the right file, or make it smaller",
			FormatSize(limit))
	}
	return raw, err
}

// AtLine adds a line number to an error. It returns nil for nil.
func AtLine[N int | uint64](line N, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("line %d: %w", line, err)
}
