package terminal

import (
	"fmt"
	"io"
	"os"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// Writer replaces the characters that a terminal would obey with a visible form, such as \x1b. Line feeds and tabs
// pass. It does so for pipes and files too, because their content often ends up on a terminal. Output of encoding/json
// keeps its meaning. A Writer is safe for concurrent use.
type Writer struct {
	to       io.Writer
	terminal bool

	mu sync.Mutex
	// partial is the start of a character whose other bytes have not been written yet.
	partial []byte
}

// NewWriter returns a Writer that writes to w. Call Flush after the last write.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w, terminal: Is(w)} }

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := p
	if len(w.partial) > 0 {
		text = append(w.partial, p...)
	}
	end := len(text)
	for i := max(0, end-utf8.UTFMax+1); i < end; i++ {
		if !utf8.FullRune(text[i:]) {
			end = i
		}
	}
	w.partial = append([]byte(nil), text[end:]...)
	if _, err := w.to.Write(escape(text[:end], w.terminal, w.terminal && rawMode.Load())); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes the bytes of an incomplete last character, escaped.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.partial) == 0 {
		return nil
	}
	_, err := w.to.Write(escape(w.partial, w.terminal, false))
	w.partial = nil
	return err
}

// Raw returns the writer that a [Writer] wraps, or else w itself. Use it for binary data and for the command's own
// escape sequences, and pass any text between those through [Escape].
func Raw(w io.Writer) io.Writer {
	if safe, ok := w.(*Writer); ok {
		return safe.to
	}
	return w
}

// Escape returns text as a [Writer] would write it to a terminal.
func Escape(text string) string { return string(escape([]byte(text), true, false)) }

// escape also escapes the controls that reorder text if bidi is set. Files keep those, since they are valid in names
// and YAML does not quote them. With crlf, it starts each new line at the left margin of a terminal in raw mode.
func escape(text []byte, bidi, crlf bool) []byte {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == '\n' && crlf:
			out = append(out, "\r\n"...)
		case r == '\n' || r == '\t':
			out = append(out, text[0])
		case r < ' ' || (r == utf8.RuneError && size == 1):
			out = fmt.Appendf(out, `\x%02x`, text[0])
		case unicode.IsControl(r) || (bidi && unicode.Is(unicode.Bidi_Control, r)):
			// encoding/json leaves these in strings, where this form represents the same character.
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}
	return out
}

// Is reports whether a reader or writer is a terminal. It unwraps a [Writer] and a [Reader].
func Is(stream any) bool {
	fd, ok := descriptor(stream)
	return ok && term.IsTerminal(fd)
}

// CanDraw reports whether w is a terminal that understands escape sequences.
func CanDraw(w io.Writer) bool { return Is(w) && os.Getenv("TERM") != "dumb" }

// descriptor returns the file descriptor of a stream. It avoids File.Fd, which would make the file blocking, so that
// Close could no longer interrupt a read.
func descriptor(stream any) (fd int, ok bool) {
	switch s := stream.(type) {
	case *Writer:
		return descriptor(s.to)
	case *Reader:
		return descriptor(s.from)
	case *os.File:
		raw, err := s.SyscallConn()
		if err != nil {
			return 0, false
		}
		err = raw.Control(func(n uintptr) { fd = int(n) })
		return fd, err == nil
	}
	return 0, false
}
