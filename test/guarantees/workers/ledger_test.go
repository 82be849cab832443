package workers

import (
	"fmt"
	"slices"
	"strconv"
)

// The outcomes that a driver reports.
const (
	committed  = "committed"
	rolledBack = "rolled back"
	unknown    = "unknown"
)

// ledger holds what a scenario did and what its workers reported.
type ledger struct {
	orders  []int // confirmed by the broker
	records []*record
}

// record is the ledger's entry for one call of a handler.
type record struct {
	serial, order int
	receipts      []string // the bodies that it sent
	outcomes      []string

	failed   bool // the handler did not succeed
	sentBack bool // its commit puts the order back into the queue
	// mustKnow demands a definite outcome. It is set when a worker has stopped in order, unless mayStayUnknown is.
	mustKnow, mayStayUnknown bool
}

// contents lists the bodies in a scenario's queues.
type contents struct{ waiting, dead, receipts []string }

func (l *ledger) newRecord() *record {
	rec := &record{serial: len(l.records) + 1}
	l.records = append(l.records, rec)
	return rec
}

// newReceipt returns a body that no other receipt of the scenario has.
func (rec *record) newReceipt() string {
	body := fmt.Sprintf("%d/%d/%d", rec.order, rec.serial, len(rec.receipts))
	rec.receipts = append(rec.receipts, body)
	return body
}

// audit returns every way in which the queues contradict the ledger.
func (l *ledger) audit(c contents) (faults []string) {
	places := map[string]int{}
	for _, order := range slices.Concat(c.waiting, c.dead) {
		places[order]++
	}
	strays := len(c.receipts)
	for _, rec := range l.records {
		foreign := func(body string) bool { return !slices.Contains(rec.receipts, body) }
		stored := slices.DeleteFunc(slices.Clone(c.receipts), foreign)
		strays -= len(stored)
		if len(stored) > 0 && !rec.sentBack {
			places[strconv.Itoa(rec.order)]++
		}
		if fault := rec.audit(stored); fault != "" {
			faults = append(faults, fmt.Sprintf("%s: call %d, for order %d, reported %q and stored %d of %d receipts",
				fault, rec.serial, rec.order, rec.outcomes, len(stored), len(rec.receipts)))
		}
	}
	for _, order := range l.orders {
		if n := places[strconv.Itoa(order)]; n == 0 {
			faults = append(faults, fmt.Sprintf("lost: order %d", order))
		} else if n > 1 {
			faults = append(faults, fmt.Sprintf("duplicated: order %d is in %d places", order, n))
		}
	}
	if strays > 0 {
		faults = append(faults, fmt.Sprintf("stray: %d receipts belong to no transaction", strays))
	}
	return faults
}

// audit names the fault of a call whose stored receipts are given, if it has one.
func (rec *record) audit(stored []string) string {
	truth, untruth := committed, rolledBack
	if len(stored) == 0 {
		truth, untruth = untruth, truth
	}
	switch {
	case truth == committed && !slices.Equal(stored, rec.receipts):
		return "not stored as sent"
	case truth == committed && rec.failed:
		return "committed after a failure"
	case slices.Contains(rec.outcomes, untruth):
		return "false outcome"
	case rec.mustKnow && !slices.Contains(rec.outcomes, truth):
		return "no outcome"
	}
	return ""
}
