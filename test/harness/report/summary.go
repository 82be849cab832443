package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// slowestShown is how many of the slowest tests the summary lists.
	slowestShown = 20
	// failuresShown is how many failed tests the summary quotes.
	failuresShown = 3
)

// summarize prints the slowest tests, why tests were skipped, the first failures, their commands, and the counts.
// broken says that the check has failed, which it can do without a result that says so.
func summarize(w io.Writer, results []result, disk *diskWatch, took time.Duration, broken bool) {
	printSlowest(w, results)
	printSkips(w, results)
	printFailures(w, results)

	var commands []string
	count := map[string]int{}
	for _, r := range results {
		if r.Command != "" && !slices.Contains(commands, r.Command) {
			commands = append(commands, r.Command)
		}
		if r.isWholeTest() {
			count[r.Outcome]++
		}
	}
	failures := len(commands)
	if failures > 0 {
		fmt.Fprintf(w, "\nTo repeat a failure, run its command:\n  %s\n", strings.Join(commands, "\n  "))
	} else if broken {
		fmt.Fprintln(w, "\nThe check failed outside any test. The reason is in its output above.")
		failures = 1
	}
	if failures > 0 {
		disk.warn(w)
	}
	fmt.Fprintf(w, "\nThat took %s. The time of each test is in %s/%s.\n", clock(took), outputDir, resultsFile)
	fmt.Fprintf(w, "%d passed, %d failed, %d skipped\n", count[passed], failures, count[skipped])
}

// isWholeTest reports whether r belongs to a test function, and not to a subtest, a package or a make target.
func (r result) isWholeTest() bool { return r.Test != "" && !strings.Contains(r.Test, "/") }

func printSlowest(w io.Writer, results []result) {
	tests := slices.DeleteFunc(slices.Clone(results), func(r result) bool { return !r.isWholeTest() })
	if len(tests) == 0 {
		return
	}
	slices.SortStableFunc(tests, func(a, b result) int { return cmp.Compare(b.Seconds, a.Seconds) })
	fmt.Fprintln(w, "\nThe slowest tests:")
	for _, r := range tests[:min(len(tests), slowestShown)] {
		fmt.Fprintf(w, "%7.1f s  %s %s\n", r.Seconds, r.Place, r.Test)
	}
}

func printSkips(w io.Writer, results []result) {
	skips := map[string]int{}
	for _, r := range results {
		if r.Reason != "" {
			skips[r.Reason]++
		}
	}
	if len(skips) == 0 {
		return
	}
	fmt.Fprintln(w, "\nSkipped tests and subtests, by reason:")
	for _, reason := range slices.Sorted(maps.Keys(skips)) {
		fmt.Fprintf(w, "%7d    %s\n", skips[reason], reason)
	}
}

// printFailures repeats why the first tests have failed, since a reader may have only the end of a long log.
func printFailures(w io.Writer, results []result) {
	failures := slices.DeleteFunc(slices.Clone(results), func(r result) bool { return r.Output == "" })
	for _, r := range failures[:min(len(failures), failuresShown)] {
		fmt.Fprintf(w, "\nThe last lines of %s %s:\n%s", r.Place, r.Test, r.Output)
	}
}
