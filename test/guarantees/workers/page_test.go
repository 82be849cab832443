package workers

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the table into docs/internals/testing/workers.md")

func TestPageShowsTheTable(t *testing.T) {
	const path, begin, end = "../../../docs/internals/testing/workers.md", "| scenario |", "\n## "
	page := string(must(os.ReadFile(path)))
	before, rest, _ := strings.Cut(page, begin)
	_, after, _ := strings.Cut(rest, end)
	want := before + table() + end + after
	if *rewrite {
		must(0, os.WriteFile(path, []byte(want), 0o644))
	} else if page != want {
		t.Error("the page is out of date: run go test ./guarantees/workers -run TestPage -rewrite")
	}
}

// table returns the scenarios by client in Markdown, and the numbered reasons of the empty cells.
func table() string {
	var b strings.Builder
	var notes []string
	b.WriteString("| scenario | what it shows |")
	for _, c := range allClients {
		fmt.Fprintf(&b, " %s |", c.name)
	}
	b.WriteString("\n|" + strings.Repeat("---|", 2+len(allClients)))
	for _, s := range scenarios {
		fmt.Fprintf(&b, "\n| %s | %s |", s.name, s.promise)
		for _, c := range allClients {
			switch reason := c.lacks[s.needs]; {
			case reason != "":
				if !slices.Contains(notes, reason) {
					notes = append(notes, reason)
				}
				fmt.Fprintf(&b, " (%d) |", slices.Index(notes, reason)+1)
			case !s.isFastFor(c):
				b.WriteString(" long |")
			default:
				b.WriteString(" yes |")
			}
		}
	}
	b.WriteString("\n\n")
	for i, note := range notes {
		fmt.Fprintf(&b, "%d. %s\n", i+1, note)
	}
	return b.String()
}

func TestEveryEmptyCellHasAReason(t *testing.T) {
	for _, c := range allClients {
		for f, reason := range c.lacks {
			needed := slices.ContainsFunc(scenarios, func(s scenario) bool { return s.needs == f })
			if f == 0 || !needed || !strings.HasSuffix(reason, ".") {
				t.Errorf("%s: %q must be a sentence about a feature that a scenario needs", c.name, reason)
			}
			if c.ours && f >= firstDuty {
				t.Errorf("%s is our client, so this is a fault to fix: %s", c.name, reason)
			}
		}
		if c.has(lazyHandlers) == (len(c.lazyHandlers) == 0) {
			t.Errorf("%s must either list its lazy handlers or say why it has none", c.name)
		}
		if c.ours && (c.guessesRollbacks || c.guessesAfterOutage) {
			t.Errorf("%s is our client, and must not guess", c.name)
		}
	}
}
