package workers

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// kinds returns the distinct kinds of the faults, which come before their colons.
func kinds(faults []string) string {
	var all []string
	for _, fault := range faults {
		kind, _, _ := strings.Cut(fault, ":")
		all = append(all, kind)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

func TestAuditFindsEachFault(t *testing.T) {
	order, both := []string{"1"}, []string{"a", "b"}
	for _, test := range []struct {
		want     string
		record   record
		contents contents
	}{
		{"", record{outcomes: []string{unknown, committed}, mustKnow: true}, contents{receipts: both}},
		{"", record{outcomes: []string{rolledBack}}, contents{dead: order}},
		{"", record{sentBack: true}, contents{waiting: order, receipts: both}},
		{"lost", record{}, contents{}},
		{"lost", record{sentBack: true}, contents{receipts: both}},
		{"duplicated", record{}, contents{waiting: order, receipts: both}},
		{"duplicated", record{}, contents{waiting: order, dead: order}},
		{"not stored as sent", record{}, contents{receipts: []string{"a"}}},
		{"not stored as sent", record{}, contents{receipts: []string{"a", "b", "b"}}},
		{"committed after a failure", record{failed: true}, contents{receipts: both}},
		{"false outcome", record{outcomes: []string{rolledBack}}, contents{receipts: both}},
		{"false outcome", record{outcomes: []string{committed}}, contents{waiting: order}},
		{"no outcome", record{outcomes: []string{unknown}, mustKnow: true}, contents{receipts: both}},
		{"stray", record{}, contents{waiting: order, receipts: []string{"c"}}},
	} {
		test.record.order = 1
		test.record.receipts = both
		l := ledger{orders: []int{1}, records: []*record{&test.record}}
		if got := kinds(l.audit(test.contents)); got != test.want {
			t.Errorf("%+v: found %q", test, got)
		}
	}
}

// Plain Qpid JMS reports a rollback whenever it loses its connection during a commit.
func TestFinalCheckFindsGuessedOutcomes(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	trusted := *qpidClient
	trusted.guessesRollbacks = false
	r := newRun(t, newDrivers(t, &trusted), startCluster(t, &trusted), "control")
	r.start()
	r.cut(1)
	if faults := r.finish(); kinds(faults) != "false outcome" {
		t.Errorf("found %q", faults)
	}
}

func TestFinalCheckFindsFaultyHandlers(t *testing.T) {
	t.Parallel()
	r := newRun(t, newDrivers(t, goClient), startNode(t), "control")
	r.order(3)
	r.orderLike(1, oncemq.Message{Priority: 9}, 0)
	w := r.start()
	w.next(4).succeed()
	w.next(1).do("return")
	w.next(2).do("resend", r.in, 0).succeed()
	w.next(3).fail("fail", "unexpected")
	if faults := r.finish(); kinds(faults) != "dead letters, duplicated, false outcome, lost, out of order" {
		t.Errorf("found %q", faults)
	}
}
