package terminal

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"

	"golang.org/x/term"
)

// rawMode is set while the terminal is in raw mode. It is global because the process has one terminal.
var rawMode atomic.Bool

// Interactive reports whether in is a terminal that this process may read. A background job, such as one that
// timeout(1) starts, may not: the system would stop it.
func Interactive(in io.Reader) bool {
	fd, ok := descriptor(in)
	return ok && term.IsTerminal(fd) && !inBackground(fd)
}

// Confirm writes a question to out and reads a line from in. Only "y" and "yes" confirm, in any case; the end of the
// input declines.
func Confirm(in io.Reader, out io.Writer, question string) (bool, error) {
	if _, err := fmt.Fprintf(out, "%s [y/N] ", question); err != nil {
		return false, err
	}
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil {
		_, _ = fmt.Fprintln(out) // no Enter has moved the cursor to a new line
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return false, err
	}
	answer := strings.ToLower(strings.TrimSpace(line))
	return answer == "y" || answer == "yes", nil
}

// ReadPasswords shows each prompt on tty and reads a line without echo. It returns context.Canceled for Ctrl-C and
// Ctrl-D. The terminal is restored before it returns, even if ctx ends first.
func ReadPasswords(ctx context.Context, tty *os.File, prompts ...string) ([]string, error) {
	restore, err := makeRaw(tty)
	if err != nil {
		return nil, fmt.Errorf("hiding a password on %s: %w", tty.Name(), err)
	}
	defer restore()
	t := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{NewReader(ctx, tty), tty}, "")
	lines := make([]string, len(prompts))
	for i, prompt := range prompts {
		if lines[i], err = t.ReadPassword(Escape(prompt)); err != nil {
			_, _ = tty.WriteString("\r\n") // no Enter has moved the cursor to a new line
			if errors.Is(err, io.EOF) {
				err = context.Canceled
			}
			return nil, err
		}
	}
	return lines, nil
}

// UntilQuit returns a context that also ends when q or Ctrl-C is pressed on in, if that is [Interactive]. The caller
// must call stop, which restores the terminal.
func UntilQuit(ctx context.Context, in io.Reader) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	if !Interactive(in) {
		return ctx, cancel
	}
	restore, err := makeRaw(in)
	if err != nil {
		return ctx, cancel // Ctrl-C still works
	}
	go func() {
		defer cancel()
		const quitKeys = "qQ\x03\x04\x1c" // raw mode turns Ctrl-C, Ctrl-D and Ctrl-\ into bytes
		for keys := bufio.NewReader(NewReader(ctx, Quiet(in))); ; {
			if key, err := keys.ReadByte(); err != nil || strings.IndexByte(quitKeys, key) >= 0 {
				return
			}
		}
	}()
	return ctx, func() { cancel(); restore() }
}

func makeRaw(tty any) (restore func(), err error) {
	fd, ok := descriptor(tty)
	if !ok {
		return nil, os.ErrInvalid
	}
	before, err := term.MakeRaw(fd)
	if err != nil {
		return nil, err
	}
	rawMode.Store(true)
	return func() {
		rawMode.Store(false)
		_ = term.Restore(fd, before) // it fails only if the terminal is gone
	}, nil
}
