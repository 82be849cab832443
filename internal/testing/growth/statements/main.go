// Statements runs the comparison of package growth with Go's coverage counters as the measure of work. It prints the
// operations that cost more in the large broker, and then exits with status 1.
//
// TestStatementsDoNotGrowWithOtherObjects builds it with the necessary flags.
package main

import (
	"flag"
	"fmt"
	"os"

	"github.com/oncemq/oncemq/internal/testing/growth"
)

func main() {
	size := flag.Int("size", 90, "the number of objects of each kind in the small broker")
	verbose := flag.Bool("v", false, "print every operation")
	flag.Parse()
	status := 0
	for _, r := range growth.CompareStatements(*size) {
		switch {
		case r.Bad():
			status = 1
			fmt.Fprintln(os.Stderr, "FAIL:", r)
		case *verbose:
			fmt.Fprintln(os.Stderr, r)
		}
	}
	os.Exit(status)
}
