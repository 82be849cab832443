package failover

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/bench/interleave"
)

var (
	only   = flag.String("only", "", "measure only the trials that match this regexp, such as \"Python.*killed\"")
	rounds = flag.Int("rounds", 5, "trials of each kind")
	output = flag.String("table", "", "write the table to this file")
)

// The columns of the table.
const (
	plainFirst = iota
	plainSecond
	securedFirst
	securedSecond
	silentDefault
	silentShort
	columns
)

const heading = "| Client and login | Killed, no TLS or login | Second time | Killed | Second time " +
	"| Silent | Silent, with the short setting |\n|---|---|---|---|---|---|---|\n"

// row has a client's waits in ms, for each column and round.
type row [columns][]float64

func (r *row) add(column int, wait time.Duration) { r[column] = append(r[column], wait.Seconds()*1000) }

// kill measures a process's first two failovers, into a column and the next.
func (r *row) kill(s *site, c client, column int) {
	t := s.start(c, 0, 0)
	r.add(column, t.killLeader())
	t.placeLeader()
	r.add(column+1, t.killLeader())
	t.finish()
}

func (r *row) freeze(s *site, c client, column int, silence time.Duration) {
	t := s.start(c, silence, 0)
	r.add(column, t.freezeLeader())
	t.finish()
}

// measure adds one round.
func (r *row) measure(round int, c client, plain, secured *site) {
	trials := map[string]func(){
		"killed, no TLS":  func() { r.kill(plain, c, plainFirst) },
		"killed, TLS":     func() { r.kill(secured, c, securedFirst) },
		"silent, default": func() { r.freeze(secured, c, silentDefault, 0) },
		"silent, short":   func() { r.freeze(secured, c, silentShort, shortSilence) },
	}
	kinds := []string{"killed, no TLS", "killed, TLS", "silent, default", "silent, short"}
	switch {
	case c.coldNodes:
		kinds = []string{"killed, TLS"}
	case c.atFollower:
		kinds = []string{"silent, default"}
	}
	for _, kind := range interleave.Order(round, kinds) {
		if must(regexp.MatchString(*only, c.name+", "+kind)) {
			trials[kind]()
		}
	}
}

func (r *row) String() (text string) {
	for _, waits := range r {
		if len(waits) > 0 {
			text += fmt.Sprintf(" %.0f (%.0f–%.0f)", interleave.Median(waits), slices.Min(waits), slices.Max(waits))
		}
		text += " |"
	}
	return text
}

func BenchmarkFailover(b *testing.B) {
	plain := startPlain(b)
	secured := startSecured(b)
	rows := make([]row, len(allClients))
	for round := range *rounds {
		for i, c := range allClients {
			rows[i].measure(round, c, plain, secured)
			fmt.Printf("round %d, %s: %.0f\n", round+1, c.name, [columns][]float64(rows[i]))
		}
	}
	var table strings.Builder
	table.WriteString(heading)
	for i, c := range allClients {
		fmt.Fprintf(&table, "| %s |%s\n", c.name, &rows[i])
	}
	fmt.Print(table.String())
	if *output != "" {
		testkit.Must(b, os.WriteFile(*output, []byte(table.String()), 0o644))
	}
}

func TestEachClientStoresItsCommitsOnceThroughAKillAndAFreezeWithTLS(t *testing.T) {
	testkit.LongOnly(t)
	secured := startSecured(t)
	for _, c := range allClients {
		if c.coldNodes || c.atFollower {
			continue
		}
		process := secured.start(c, shortSilence, 0)
		killed := process.killLeader()
		process.placeLeader()
		t.Logf("%s: %v after a kill, %v after a freeze", c.name, killed, process.freezeLeader())
		process.finish()
	}
}
