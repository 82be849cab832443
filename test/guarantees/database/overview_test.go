package database

import (
	"flag"
	"fmt"
	"slices"
	"strings"
)

var printTable = flag.Bool("table", false, "print the table of libraries, and run no test")

// wayTable returns the ways in Markdown, and the reasons why some cells are empty.
func wayTable() string {
	var b strings.Builder
	var reasons []string
	b.WriteString("| library | " + strings.Join(databases, " | ") + " |\n")
	b.WriteString(strings.Repeat("|---", 1+len(databases)) + "|\n")
	for _, l := range libraries {
		fmt.Fprintf(&b, "| `%s` |", l.name)
		for _, database := range databases {
			if w := (way{l.name, database}); slices.Contains(allWays(), w) {
				b.WriteString(" " + countRows(w, &reasons))
			}
			b.WriteString(" |")
		}
		b.WriteString("\n")
	}
	b.WriteString("\nThe missing scenarios have these reasons:\n\n")
	for _, reason := range reasons {
		fmt.Fprintf(&b, "- %s\n", reason)
	}
	return b.String()
}

// countRows returns the cell of a way, and adds the reasons for the rows that it lacks.
func countRows(w way, reasons *[]string) string {
	all, fast := 0, 0
	for _, s := range scenarios {
		if !s.suits(w) {
			if !slices.Contains(*reasons, s.lackOf(w)) {
				*reasons = append(*reasons, s.lackOf(w))
			}
			continue
		}
		all++
		if s.isFastFor(w) {
			fast++
		}
	}
	if fast == 0 {
		return fmt.Sprint(all)
	}
	return fmt.Sprintf("%d (%d)", all, fast)
}
