package workers

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var printTable = flag.Bool("table", false, "print the table of scenarios, and run no test")

// table returns the scenarios in Markdown, each with the clients that cannot run it, and the numbered reasons.
func table() string {
	var b strings.Builder
	var notes []string
	b.WriteString("| scenario | what it shows | not run with |\n|---|---|---|")
	for _, s := range scenarios {
		lacking := map[int][]string{} // by the number of the reason
		for _, c := range allClients {
			reason := c.lacks[s.needs]
			if reason == "" {
				continue
			}
			if !slices.Contains(notes, reason) {
				notes = append(notes, reason)
			}
			number := slices.Index(notes, reason) + 1
			lacking[number] = append(lacking[number], c.name)
		}
		var groups []string
		for _, number := range slices.Sorted(maps.Keys(lacking)) {
			groups = append(groups, fmt.Sprintf("%s (%d)", strings.Join(lacking[number], ", "), number))
		}
		fmt.Fprintf(&b, "\n| %s | %s | %s |", s.name, s.promise, strings.Join(groups, "; "))
	}
	b.WriteString("\n\n")
	for i, note := range notes {
		fmt.Fprintf(&b, "%d. %s\n", i+1, note)
	}
	return b.String()
}

// manualColumns lists the clients that stand for each column of the manual's table.
var manualColumns = [][]string{{"go"}, {"jms", "listener"}, {"python", "asyncio"}, {"node", "node-ws"}}

// manualRows returns the clients' cells in the manual's table, by the scenario that ends their row.
func manualRows() map[string][]string {
	page := string(must(os.ReadFile("../../../docs/reference/clients.md")))
	_, rest, _ := strings.Cut(page, "---|\n")
	body, _, _ := strings.Cut(rest, "\n\n")
	rows := map[string][]string{}
	for line := range strings.Lines(body) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		last := len(cells) - 1
		rows[cells[last]] = cells[1:last]
	}
	return rows
}

func TestManualPromisesWhatTheScenariosCheck(t *testing.T) {
	rows := manualRows()
	for _, s := range scenarios {
		cells, listed := rows[s.name]
		delete(rows, s.name)
		if !listed && s.needs != ownAPI {
			continue
		}
		if len(cells) != len(manualColumns) {
			t.Fatalf("%s needs a row in the manual, with a cell for each client", s.name)
		}
		for i, cell := range cells {
			applies := cell != "Does not apply"
			for _, c := range allClients {
				if slices.Contains(manualColumns[i], c.name) && c.has(s.needs) != applies {
					t.Errorf("%s runs with %s: %v; but the manual says %q", s.name, c.name, !applies, cell)
				}
			}
		}
	}
	for name := range rows {
		t.Errorf("the manual names %q, which is no scenario", name)
	}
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
