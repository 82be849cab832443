package refused

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// report has one row for each address, all of that age.
func report(relay string, age time.Duration, addresses ...string) RelayReport {
	r := RelayReport{Relay: relay}
	for _, address := range addresses {
		r.Blocked = append(r.Blocked, Blocked{Address: address, Rows: 1, Age: age})
	}
	return r
}

func TestAReportIsReadOrRefused(t *testing.T) {
	r, err := ParseReport("r1\toutbox\tnew\nk%C3%A4se%20\t29\t7\t1500\ttoo large\tnew\nq\t1\t8\t-5\t\n")
	want := []Blocked{
		{Address: "käse%20", Table: "outbox", Rows: 29, Seq: 7, Age: 1500 * time.Millisecond, Error: "too large"},
		{Address: "q", Table: "outbox", Rows: 1, Seq: 8},
	}
	if err != nil || r.Relay != "r1" || !slices.Equal(r.Blocked, want) {
		t.Errorf("got %+v, %v", r, err)
	}
	if r, _ := ParseReport("r\tt\nq\t1\t1\t9223372036854775807\t"); r.Blocked[0].Age < 24*time.Hour {
		t.Errorf("the age has overflowed to %v", r.Blocked[0].Age)
	}
	for _, bad := range []string{"", "r", "r\tt\nq\t1\t1\t1", "r\tt\nq\t-1\t1\t1\t", "r\t" + strings.Repeat("t", 16<<10)} {
		if _, err := ParseReport(bad); err == nil {
			t.Errorf("%.40q is accepted", bad)
		}
	}
}

func TestAnEntryLastsUntilItsRelayReportsAgainOrFallsSilent(t *testing.T) {
	var o Outboxes
	now := time.Unix(1e9, 0)
	want := func(ages ...time.Duration) {
		t.Helper()
		var got []time.Duration
		for _, b := range MergeBlocked(o.Recent(now)) {
			got = append(got, b.Age)
		}
		if !slices.Equal(got, ages) {
			t.Errorf("the ages are %v, want %v", got, ages)
		}
	}
	o.Note("shop", "", report("a", time.Hour, "q"), now)
	o.Note("shop", "", report("b", time.Second, "q"), now)
	o.Note("shop", "", report("b", 0), now)
	o.Note("other", "", report("a", 0), now)
	now = now.Add(blockedOverdue)
	want(time.Hour + blockedOverdue)
	o.Note("shop", "", report("b", time.Second, "q"), now)
	want(time.Second)
	o.Note("shop", "", report("b", time.Second, "p"), now)
	want(time.Second)
	now = now.Add(blockedMemory)
	want()
}

func TestReportsAreBoundedAndOneUserCrowdsOutNoOther(t *testing.T) {
	var o Outboxes
	now := time.Unix(1e9, 0)
	flood := func(user string) {
		for i := range 2 * maxBlockedPerUser {
			o.Note(user, "", report(fmt.Sprint(i), 0, fmt.Sprint(i)), now)
		}
	}
	flood("noisy")
	o.Note("shop", "", report("a", 0, "q"), now)
	if n := len(o.Recent(now)); n != maxBlockedPerUser+1 {
		t.Errorf("there are %d entries", n)
	}
	for user := range 2 * maxBlocked / maxBlockedPerUser {
		flood(fmt.Sprint(user))
	}
	if n := len(o.entries); n != maxBlocked {
		t.Errorf("there are %d entries", n)
	}
}
