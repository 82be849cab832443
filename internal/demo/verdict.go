package demo

import (
	"fmt"
	"io"
	"strings"
)

// Verdict is the result of all checks. Each list has one line for each problem.
type Verdict struct {
	// Lost lists accepted orders without a receipt, and reported commits that lack some or all of their
	// effects.
	Lost []string
	// Duplicated lists orders with a second receipt, ledger entry or commit, and effects of orders that were
	// refused, rolled back or never sent.
	Duplicated []string
	// DeadLettered lists the messages in dead-letter queues. The workload should cause none.
	DeadLettered []string
	// OrderViolations lists gaps and inversions in a worker's receipts, and first deliveries that reached a
	// worker out of their producer's order.
	OrderViolations []string
	// LedgerSum must be 0.
	LedgerSum int64
}

// Verdict runs the final checks. Call it when all queues are empty.
func (c *Checker) Verdict() Verdict {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := Verdict{
		Duplicated:      append([]string(nil), c.phantoms...),
		DeadLettered:    append([]string(nil), c.dead...),
		OrderViolations: append([]string(nil), c.violations...),
		LedgerSum:       c.ledgerSum,
	}
	for p := range c.orders {
		for i := range c.orders[p] {
			f, id := &c.orders[p][i], OrderID{Producer: p, Number: i + 1}
			if why := f.missing(); why != "" && !f.dead {
				v.Lost = append(v.Lost, fmt.Sprintf("%v: %s", id, why))
			}
			if why := f.surplus(); why != "" {
				v.Duplicated = append(v.Duplicated, fmt.Sprintf("%v: %s", id, why))
			}
		}
	}
	return v
}

// missing describes the order's missing effects, or returns "".
func (f *orderState) missing() string {
	switch {
	case f.received > 0 || f.ledger[Debit] > 0 || f.ledger[Credit] > 0:
		// A part of its transaction took effect, so all of it must have.
		return f.missingParts()
	case f.commits > 0:
		return "its transaction was reported committed, but had no effect"
	case f.sent == Done:
		return "its send was reported accepted, but it has no receipt"
	}
	return ""
}

// missingParts describes which of a transaction's three messages are missing, or returns "".
func (f *orderState) missingParts() string {
	var gone []string
	if f.received == 0 {
		gone = append(gone, "the receipt")
	}
	if f.ledger[Debit] == 0 {
		gone = append(gone, "the debit")
	}
	if f.ledger[Credit] == 0 {
		gone = append(gone, "the credit")
	}
	if gone == nil {
		return ""
	}
	return "its transaction took effect in part: without " + strings.Join(gone, " and ")
}

// surplus describes the effects that the order should not have, or returns "".
func (f *orderState) surplus() string {
	effects := max(f.received, f.ledger[Debit], f.ledger[Credit])
	switch {
	case effects > 1:
		return fmt.Sprintf("took effect %d times (%d receipts, %d debits, %d credits)", effects, f.received,
			f.ledger[Debit], f.ledger[Credit])
	case f.commits > 1:
		return fmt.Sprintf("%d transactions that consumed it were reported committed", f.commits)
	case effects == 1 && f.sent == NotDone:
		return "took effect, though its send was reported refused"
	case effects == 1 && f.commits == 0 && f.unknowns == 0:
		return "took effect, though every transaction that consumed it was reported rolled back"
	}
	return ""
}

// OK reports whether every check passed.
func (v *Verdict) OK() bool {
	return len(v.Lost)+len(v.Duplicated)+len(v.DeadLettered)+len(v.OrderViolations) == 0 && v.LedgerSum == 0
}

// maxNamed limits how many problems of one kind a report lists.
const maxNamed = 50

// Report writes the problems to w. It writes nothing if all checks passed.
func (v *Verdict) Report(w io.Writer) {
	for _, fault := range []struct {
		name string
		ids  []string
	}{
		{"LOST", v.Lost},
		{"DUPLICATED", v.Duplicated},
		{"DEAD-LETTERED", v.DeadLettered},
		{"ORDER VIOLATED", v.OrderViolations},
	} {
		for i, id := range fault.ids {
			if i == maxNamed {
				fmt.Fprintf(w, "%s ... and %d more\n", fault.name, len(fault.ids)-i)
				break
			}
			fmt.Fprintf(w, "%s %s\n", fault.name, id)
		}
	}
	if v.LedgerSum != 0 {
		fmt.Fprintf(w, "LEDGER sums to %d, not to 0\n", v.LedgerSum)
	}
}
