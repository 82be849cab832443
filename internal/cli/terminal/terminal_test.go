package terminal_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/cli/terminal"
)

// written returns what a Writer makes of text that arrives in pieces of the given size.
func written(t *testing.T, text string, size int) string {
	t.Helper()
	var out bytes.Buffer
	w := terminal.NewWriter(&out)
	for ; text != ""; text = text[min(size, len(text)):] {
		if _, err := io.WriteString(w, text[:min(size, len(text))]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestWriterEscapesControlsHoweverTheTextIsSplit(t *testing.T) {
	for text, want := range map[string]string{
		"Köln\t東京 🙂\n":   "Köln\t東京 🙂\n",
		"\x1b]0;title\a": `\x1b]0;title\x07`,
		"a\rb\bc\x00":    `a\x0db\x08c\x00`,
		"\u009b2J\x7f":   `\u009b2J\u007f`,
		"\x9b2J":         `\x9b2J`,
		"K\xf6ln":        `K\xf6ln`,
		"cut \xe6\x9d":   `cut \xe6\x9d`,
		"\u202eexe":      "\u202eexe", // only a terminal reorders it
	} {
		for _, size := range []int{1, 2, 3, 100} {
			if got := written(t, text, size); got != want {
				t.Errorf("%q in pieces of %d became %q, want %q", text, size, got, want)
			}
		}
	}
	if got := terminal.Escape("\u202eexe"); got != `\u202eexe` {
		t.Errorf("a terminal gets %q", got)
	}
}

func TestEscapedJSONKeepsItsMeaning(t *testing.T) {
	const want = "\x1b\x7f\u009b\u202e\\\u0085\r"
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got string
	if err := json.Unmarshal([]byte(terminal.Escape(string(text))), &got); err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestOnlyYesConfirms(t *testing.T) {
	for typed, want := range map[string]bool{
		"y\n": true, " YES \r\n": true, "\n": false, "n\n": false, "yes please\n": false, "y": false, "": false,
	} {
		if got, err := terminal.Confirm(strings.NewReader(typed), io.Discard, "Delete?"); got != want || err != nil {
			t.Errorf("%q: got %v, %v; want %v", typed, got, err, want)
		}
	}
}

func TestBlockedReadEndsWithItsContext(t *testing.T) {
	pipe, _ := io.Pipe()
	defer func() { _ = pipe.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := terminal.NewReader(ctx, pipe)
	r.OnFirstRead = func() func() { cancel(); return func() {} }
	if _, err := r.Read(make([]byte, 1)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

func TestShortenedTextFitsItsColumns(t *testing.T) {
	for _, tc := range []struct {
		text, clipped, elided string
		columns               int
	}{
		{"orders", "orders", "orders", 6},
		{"orders.europe.1", "orders…", "ord…e.1", 7},
		{"東京都の注文", "東京…", "東…文", 6},
		{"orders", "…", "…", 1},
	} {
		clipped, elided := terminal.Clip(tc.text, tc.columns), terminal.Elide(tc.text, tc.columns)
		if clipped != tc.clipped || elided != tc.elided {
			t.Errorf("%q in %d columns: got %q and %q", tc.text, tc.columns, clipped, elided)
		}
	}
}

func TestDrawCutsOffWhatDoesNotFit(t *testing.T) {
	var out bytes.Buffer
	if err := terminal.Draw(&out, strings.Repeat("\x1b"+strings.Repeat("x", 100)+"\n", 30)); err != nil {
		t.Fatal(err)
	}
	want := "\x1b[H" + strings.Repeat(`\x1b`+strings.Repeat("x", 75)+"…\r\n", 22) + "…\x1b[K\r\n\x1b[J"
	if out.String() != want {
		t.Errorf("got %q", &out)
	}
}
