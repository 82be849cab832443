package sim

import (
	"strings"
	"testing"
)

func TestLyingDiskExcusesOnlyTheTermThatItLost(t *testing.T) {
	s := newStage(&scenario{})
	n := s.third
	loseTerm := func(excused bool) {
		n.disk.synced.state.Term = 0
		s.cluster.checkDisk(n, excused)
	}
	loseTerm(true)
	s.cluster.checkDisk(n, false)
	if len(s.violations) > 0 {
		t.Fatalf("a later crash is blamed for the lie: %q", s.violations)
	}

	s.goClient("producer", n).stores("a") // this stores the term again
	loseTerm(false)
	if len(s.violations) != 1 || !strings.Contains(s.violations[0], "stored term 1, and its disk has 0") {
		t.Fatalf("an honest disk has lost its term, and the violations are %q", s.violations)
	}
}
