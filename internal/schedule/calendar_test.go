package schedule

import (
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// reading is what a clock shows.
type reading struct {
	month, day, hour, minute int
	weekday                  time.Weekday
	lastOfMonth              bool
}

func readingAt(minutes int64) reading {
	t := time.Unix(minutes*60, 0).UTC()
	return reading{int(t.Month()), t.Day(), t.Hour(), t.Minute(), t.Weekday(), t.Add(24*time.Hour).Day() == 1}
}

// rule states an expression a second time, without the parser.
type rule struct {
	cron    string
	hourly  bool
	matches func(r reading) bool
}

var rules = []rule{
	{"30 2 * * *", false, func(r reading) bool { return r.hour == 2 && r.minute == 30 }},
	{"0 2 * * *", false, func(r reading) bool { return r.hour == 2 && r.minute == 0 }},
	{"45 1 * * *", false, func(r reading) bool { return r.hour == 1 && r.minute == 45 }},
	{"@daily", false, func(r reading) bool { return r.hour == 0 && r.minute == 0 }},
	{"30 23 * * SAT", false, func(r reading) bool { return r.hour == 23 && r.minute == 30 && r.weekday == 6 }},
	{"15 0 13 * 7", false, func(r reading) bool {
		return r.hour == 0 && r.minute == 15 && (r.day == 13 || r.weekday == 0)
	}},
	{"0 18 L * *", false, func(r reading) bool { return r.hour == 18 && r.minute == 0 && r.lastOfMonth }},
	{"0 3 1 1,7 *", false, func(r reading) bool { return r.hour == 3 && r.minute == 0 && r.day == 1 && r.month%6 == 1 }},
	{"0 */2 * * *", false, func(r reading) bool { return r.hour%2 == 0 && r.minute == 0 }},
	{"*/20 0-3 * * *", false, func(r reading) bool { return r.hour <= 3 && r.minute%20 == 0 }},
	{"0 * * * *", true, func(r reading) bool { return r.minute == 0 }},
	{"*/15 * * * 0", true, func(r reading) bool { return r.minute%15 == 0 && r.weekday == 0 }},
	{"40 0-23 * * *", true, func(r reading) bool { return r.minute == 40 }},
}

// watchClock returns the due times of each rule, by looking at a clock every five minutes.
func watchClock(from, to time.Time) [][]time.Time {
	const step = 5
	shows := func(t time.Time) int64 {
		_, offset := t.Zone()
		return (t.Unix() + int64(offset)) / 60
	}
	due := make([][]time.Time, len(rules))
	highest := shows(from)
	for t := from.Add(step * time.Minute); t.Before(to); t = t.Add(step * time.Minute) {
		now := []reading{readingAt(shows(t))}
		var reached []reading // for the first time
		for ; highest < shows(t); highest += step {
			reached = append(reached, readingAt(highest+step))
		}
		for i, r := range rules {
			if (r.hourly && slices.ContainsFunc(now, r.matches)) || (!r.hourly && slices.ContainsFunc(reached, r.matches)) {
				due[i] = append(due[i], t)
			}
		}
	}
	return due
}

// 2040 is a leap year, for which zone files have only a rule. In 2011, Samoa skipped a day.
func TestYearOfDueTimesAgreesWithAWatchedClock(t *testing.T) {
	testkit.Slow(t)
	for name, years := range map[string][]int{
		"Europe/Berlin": {2040, 2027}, "America/New_York": {2027, 2040}, "Australia/Lord_Howe": {2027, 2040},
		"America/Santiago": {2027, 2040}, "Pacific/Apia": {2011}, "UTC": {2028},
	} {
		zone, err := time.LoadLocation(name)
		testkit.Must(t, err)
		for _, year := range years[:testkit.ByForm(1, len(years))] {
			from, to := time.Date(year, 1, 1, 0, 0, 0, 0, zone), time.Date(year+1, 1, 3, 0, 0, 0, 0, zone)
			for i, want := range watchClock(from, to) {
				calendar, err := Parse(rules[i].cron, name)
				testkit.Must(t, err)
				last := from
				for _, due := range want {
					// A schedule can be created at any moment, also within a repeated hour.
					for _, after := range []time.Time{last, last.Add(due.Sub(last) / 2), due.Add(-time.Millisecond)} {
						if got := calendar.Next(after); !got.Equal(due) {
							t.Fatalf("%q in %s after %v: %v, want %v", rules[i].cron, name, after, got, due)
						}
					}
					last = due
				}
				if len(want) == 0 || calendar.Next(last).Before(to) {
					t.Errorf("%q in %s: %d times, and then %v", rules[i].cron, name, len(want), calendar.Next(last))
				}
			}
		}
	}
}

func TestDaysOnWhichClocksChange(t *testing.T) {
	for _, c := range []struct{ cron, zone, times string }{
		{"30 2 * * *", "Europe/Berlin", "2027-03-27T02:30:00+01:00 2027-03-28T03:00:00+02:00 2027-03-29T02:30:00+02:00"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-30T02:30:00+02:00 2027-10-31T02:30:00+02:00 2027-11-01T02:30:00+01:00"},
		{"30 * * * *", "America/New_York", "2027-11-07T01:30:00-04:00 2027-11-07T01:30:00-05:00 2027-11-07T02:30:00-05:00"},
		{"15 2 * * *", "Australia/Lord_Howe", "2027-10-02T02:15:00+10:30 2027-10-03T02:30:00+11:00"},
		{"0 0 * * *", "America/Santiago", "2027-09-04T00:00:00-04:00 2027-09-05T01:00:00-03:00 2027-09-06T00:00:00-03:00"},
		{"0 0 29 2 *", "Europe/Berlin", "2096-02-29T00:00:00+01:00 2104-02-29T00:00:00+01:00"},
		{"0 0 * * FRI#L", "Europe/Berlin", "2027-02-26T00:00:00+01:00 2027-03-26T00:00:00+01:00 2027-04-30T00:00:00+02:00"},
	} {
		calendar, err := Parse(c.cron, c.zone)
		testkit.Must(t, err)
		times := strings.Fields(c.times)
		at, err := time.Parse(time.RFC3339, times[0])
		testkit.Must(t, err)
		for _, want := range times[1:] {
			if at = calendar.Next(at); at.Format(time.RFC3339) != want {
				t.Errorf("%q in %s: %v, want %s", c.cron, c.zone, at, want)
			}
		}
	}
}

func TestFaultsNameTheirCause(t *testing.T) {
	for _, c := range []struct{ cron, zone, want string }{
		{"0 0 * * 5L", "", `"5L" is no number or name`},
		{"0 0 2 * * *", "", "5 fields"},
		{"0 24 * * *", "", "above maximum"},
		{"*/90 * * * *", "", "step"},
		{"0 0 30 2 *", "", "never occurs"},
		{", * * * *", "", "MINUTE HOUR"},
		{"@every 5m", "", "MINUTE HOUR"},
		{"@reboot", "", "MINUTE HOUR"},
		{"CRON_TZ=Asia/Tokyo 0 2 * * *", "", "as zone"},
		{"0 2 * * *", "Berlin", "Europe/Berlin"},
		{"0 2 * * *", "Local", "no such time zone"},
		{"0 2 * * *", "localtime", "no such time zone"},
		{"0 2 * * *", "Europe//Berlin", "no such time zone"},
		{"0 2 * * *", "+01:00", "no such time zone"},
	} {
		if _, err := Parse(c.cron, c.zone); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q in %q: %v, want %q", c.cron, c.zone, err, c.want)
		}
	}
}
