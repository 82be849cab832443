package adminapi

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestAtRiskCountsWhatAPolicyChangeMayDrop(t *testing.T) {
	policies := func(text string) (all []Policy) {
		for line := range strings.SplitSeq(text, ";") {
			if words := strings.Fields(line); len(words) > 0 {
				s, err := ParseAssignments(words[1:])
				testkit.Must(t, err)
				all = append(all, Policy{Pattern: words[0], Settings: s})
			}
		}
		return all
	}
	for _, tc := range []struct {
		before, after string
		want          uint64
	}{
		{"", "a.b max-messages=3", 0},
		{"", "a.b max-messages=3 when-full=ring", 7},
		{"", "a.b max-messages=3 when-full=dead-letter", 0},
		{"", "other max-messages=3 when-full=ring", 0},
		{"", "a.b max-bytes=500 when-full=ring", 10},
		{"", "a.b max-bytes=5000 when-full=ring", 0},
		{"# when-full=ring", "a.* max-messages=4; # when-full=ring", 6},
		{"a.b max-messages=50", "a.b max-messages=50; # max-messages=1 when-full=ring", 0},
		{"a.b max-messages=50; # max-messages=1 when-full=ring", "# max-messages=1 when-full=ring", 9},
		{"", "a.b last-value-key=k", 10},
		{"a.b last-value-key=k", "a.b last-value-key=k max-failures=2", 0},
		{"a.b default-ttl=5000", "a.b default-ttl=1000", 10},
		{"a.b default-ttl=5000", "a.b default-ttl=9000", 0},
		{"", "a.b max-ttl=1000 expiry-address=late", 0},
	} {
		q := Queue{Name: "a.b", Depth: 10, Bytes: 1000}
		if got := AtRisk(&q, policies(tc.before), policies(tc.after)); got != tc.want {
			t.Errorf("from %q to %q: %d messages, want %d", tc.before, tc.after, got, tc.want)
		}
	}
}
