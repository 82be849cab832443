package workers

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Result compares a worker's reports with the queues.
type Result struct {
	// Orders is how many were sent. Committed and RolledBack count the worker's reports.
	Orders, Committed, RolledBack int
	// Lost and Duplicated name the orders with no receipt, and with several.
	Lost, Duplicated []string
	// False describes the orders whose reports contradict their receipts.
	False []string
}

// String returns the counts.
func (r Result) String() string {
	return fmt.Sprintf("%d orders, %d committed, %d rolled back; %d lost, %d duplicated, %d reported falsely",
		r.Orders, r.Committed, r.RolledBack, len(r.Lost), len(r.Duplicated), len(r.False))
}

const committed, rolledBack = "committed", "rolled back"

// compare checks the orders 1 to sent. An order must have as many reports of a commit as it has receipts. A commit
// must also be its last report, because a consumed message is not delivered again.
func compare(sent int, receipts map[string]int, output string) Result {
	reports := map[string][]string{}
	for line := range strings.Lines(output) {
		for _, outcome := range []string{committed, rolledBack} {
			if order, ok := strings.CutPrefix(strings.TrimSpace(line), outcome+" "); ok {
				reports[order] = append(reports[order], outcome)
			}
		}
	}
	r := Result{Orders: sent}
	for i := range sent {
		order := strconv.Itoa(i + 1)
		n, told := receipts[order], reports[order]
		commits := len(slices.DeleteFunc(slices.Clone(told), func(s string) bool { return s != committed }))
		r.Committed, r.RolledBack = r.Committed+commits, r.RolledBack+len(told)-commits
		if n == 0 {
			r.Lost = append(r.Lost, order)
		} else if n > 1 {
			r.Duplicated = append(r.Duplicated, order)
		}
		if commits != n || n > 0 && told[len(told)-1] != committed {
			r.False = append(r.False, fmt.Sprintf("%s has %d receipts, and the reports %v", order, n, told))
		}
	}
	return r
}
