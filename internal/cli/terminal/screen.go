package terminal

import (
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
	"golang.org/x/text/width"
)

// Size returns the columns and rows of the terminal w. It returns 80 by 24 if w is no terminal or reports no size.
func Size(w io.Writer) (columns, rows int) {
	if fd, ok := descriptor(w); ok {
		if columns, rows, err := term.GetSize(fd); err == nil && columns > 0 && rows > 0 {
			return columns, rows
		}
	}
	return 80, 24
}

// Draw replaces the screen's content with text, escaped. It cuts off what does not fit, because a screen that has
// scrolled cannot be drawn over.
func Draw(w io.Writer, text string) error {
	columns, rows := Size(w)
	lines := strings.Split(strings.TrimSuffix(Escape(text), "\n"), "\n")
	if len(lines) >= rows {
		lines = append(lines[:max(rows-2, 0)], "…")
	}
	var b strings.Builder
	b.WriteString("\x1b[H")
	for _, line := range lines {
		line = Clip(line, columns)
		b.WriteString(line)
		if Width(line) < columns { // after a full line, the cursor is on its last character, which this would erase
			b.WriteString("\x1b[K")
		}
		b.WriteString("\r\n")
	}
	b.WriteString("\x1b[J")
	_, err := io.WriteString(Raw(w), b.String())
	return err
}

// Width returns the number of columns that one line of text takes on a terminal.
func Width(text string) (columns int) {
	for _, r := range text {
		columns += runeWidth(r)
	}
	return columns
}

func runeWidth(r rune) int {
	if r < utf8.RuneSelf {
		return 1
	}
	if unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf) {
		return 0
	}
	if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}
	return 1
}

// Clip shortens text to at most the given number of columns, which must be positive, by replacing its end with "…".
func Clip(text string, columns int) string { return shorten(text, columns, 0) }

// Elide is like [Clip] but replaces the middle of text, because names often differ only at their ends.
func Elide(text string, columns int) string { return shorten(text, columns, columns/2) }

// shorten keeps up to tail columns of the end of text, and as much of its start as then fits.
func shorten(text string, columns, tail int) string {
	if Width(text) <= columns {
		return text
	}
	runes, used := []rune(text), 1
	from, to := 0, len(runes)
	for ; used+runeWidth(runes[to-1]) <= min(tail+1, columns); to-- {
		used += runeWidth(runes[to-1])
	}
	for ; used+runeWidth(runes[from]) <= columns; from++ {
		used += runeWidth(runes[from])
	}
	return string(runes[:from]) + "…" + string(runes[to:])
}
