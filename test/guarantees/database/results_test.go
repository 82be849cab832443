package database

import (
	"flag"
	"fmt"
	"os"
	"slices"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// These flags serve to compare the table's results with those of a release.
var (
	release = flag.String("release", "", "play the table, counts and promotions with the libraries of this `commit`")
	results = flag.String("results", "", "append the result of each cell to this `file`")
	// The default allows for a driver that has to import its library first.
	patience = flag.Duration("patience", 2*testkit.Patience, "how long a cell waits for each thing that it expects")
)

func (c *cell) recordResult(row string) {
	if *results == "" {
		return
	}
	file := must(os.OpenFile(*results, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644))
	must(fmt.Fprintf(file, "%s/%s %s\n", row, c.way, c.result()))
	check(file.Close())
}

// result names the worst that has happened to the payments, whatever the row expects.
func (c *cell) result() string {
	repeated, missing, unbooked := false, false, false
	for n, bookings := range c.bookings() {
		repeated = repeated || bookings > max(c.owed[n], 1)
		missing = missing || bookings < c.owed[n]
		unbooked = unbooked || bookings == 0
	}
	switch {
	case repeated:
		return "repeated"
	case c.workerEnded || slices.ContainsFunc(c.workers, running.hasFailed):
		return "worker-ended"
	case c.waited:
		return "waited"
	case c.dead() > 0:
		return "dead-letter"
	case missing || unbooked && c.deadLetters > 0:
		return "unbooked"
	}
	return "once"
}
