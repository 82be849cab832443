package migrate

import (
	"regexp"
	"strconv"
	"strings"
)

// entry is a key and a value of a Java properties file.
type entry struct {
	key, value string
	line       int
}

var (
	entrySyntax  = regexp.MustCompile(`^((?:[^\\=:\s]|\\.)*)\s*[=:]?\s*(.*)$`)
	escapeSyntax = regexp.MustCompile(`\\(?:u[0-9a-fA-F]{4}|.)`)
)

// parseProperties reads the format of java.util.Properties.
func parseProperties(text string) (entries []entry) {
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
		if unquoted, err := strconv.Unquote(`"` + escape + `"`); err == nil && strings.Contains("utnrf", escape[1:2]) {
			return unquoted
		}
		return escape[1:]
	})
}
