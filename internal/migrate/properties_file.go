package migrate

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/oncemq/oncemq/internal/input"
)

// entry is a key and a value of a Java properties file.
type entry struct {
	key, value string
	line       int
}

func (p entry) element(file string) *element {
	return &element{name: fmt.Sprintf("%.300s", p.key), text: p.value, file: file, line: p.line}
}

var (
	entrySyntax  = regexp.MustCompile(`^((?:[^\\=:\s]|\\.)*)\s*[=:]?\s*(.*)$`)
	escapeSyntax = regexp.MustCompile(`(?:\\u[0-9a-fA-F]{4})+|\\.`)
)

// readText returns a file as UTF-8. A file that is not Unicode is ISO-8859-1, as Java's properties files are.
func readText(ctx context.Context, source Source, file string) (string, error) {
	raw, err := source.Read(ctx, file)
	if err != nil {
		return "", err
	}
	if !utf8.Valid(raw) && !bytes.Contains(raw, []byte{0}) {
		raw, _ = charmap.ISO8859_1.NewDecoder().Bytes(raw) // every byte decodes
	}
	text, err := input.Read(bytes.NewReader(raw), int64(len(raw)))
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	return string(text), nil
}

// parseProperties reads the format of java.util.Properties. Of several entries with one key it returns the last, and
// reports the others.
func parseProperties(r *report, file, text string) []entry {
	entries, last := parseEntries(text), map[string]int{}
	for _, e := range entries {
		last[e.key] = e.line
	}
	return slices.DeleteFunc(entries, func(e entry) bool {
		if last[e.key] != e.line {
			r.note(Unneeded, &element{name: fmt.Sprintf("%.300q", e.key), file: file, line: e.line},
				"it had no effect, because line %d has the same key", last[e.key])
		}
		return last[e.key] != e.line
	})
}

func parseEntries(text string) (entries []entry) {
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		first, line := i+1, strings.TrimSpace(lines[i])
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		var joined strings.Builder
		for isContinued(line) && i+1 < len(lines) {
			joined.WriteString(line[:len(line)-1])
			i++
			line = strings.TrimSpace(lines[i])
		}
		if m := entrySyntax.FindStringSubmatch(joined.String() + line); m != nil {
			entries = append(entries, entry{unescape(m[1]), unescape(m[2]), first})
		}
	}
	return entries
}

// isContinued reports whether a line ends in a backslash that is not escaped itself.
func isContinued(line string) bool { return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1 }

func unescape(text string) string {
	return escapeSyntax.ReplaceAllStringFunc(text, func(escape string) string {
		if len(escape) >= len(`\u0000`) {
			var units []uint16
			for digits := range strings.SplitSeq(escape[2:], `\u`) {
				unit, _ := strconv.ParseUint(digits, 16, 16) // the syntax allows only digits
				units = append(units, uint16(unit))
			}
			return string(utf16.Decode(units))
		}
		if unquoted, err := strconv.Unquote(`"` + escape + `"`); err == nil && strings.Contains("tnrf", escape[1:2]) {
			return unquoted
		}
		return escape[1:]
	})
}
