package input

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestMomentHasOneMeaningOrIsRefused(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, time.July, 1, 0, 30, 0, 0, berlin)
	for text, want := range map[string]string{
		"9:00":                        "2026-07-01T07:00:00Z",
		"09:00 UTC":                   "2026-06-30T09:00:00Z",
		"09:00 America/New_York":      "2026-06-30T13:00:00Z",
		"yesterday 23:15:10":          "2026-06-30T21:15:10Z",
		"2026-01-05":                  "2026-01-04T23:00:00Z",
		"2026-01-05T09:00:00Z":        "2026-01-05T09:00:00Z",
		"2026-01-05 09:00:00.1234+00": "2026-01-05T09:00:00.1234Z",
		"2026-01-05 09:00 +05:30":     "2026-01-05T03:30:00Z",
		"2026-10-25 02:30+01:00":      "2026-10-25T01:30:00Z",
		"2026-10-25 03:00":            "2026-10-25T02:00:00Z",
		"2026-10-25 02:30":            "ambiguous",
		"2026-03-29 02:30":            "the clocks skipped",
		"09:00 EST":                   "unknown time zone",
		"9:00 pm":                     "unknown time zone",
		"2026-02-30":                  "not a time",
		"01/02/2026":                  "not a time",
		"25:00":                       "not a time",
		"UTC":                         "not a time",
		"":                            "not a time",
	} {
		at, err := Moment(text, now)
		got := at.UTC().Format(time.RFC3339Nano)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestAgeIsReadAsPeopleSayIt(t *testing.T) {
	for text, want := range map[string]time.Duration{"Now": 0, "1h": time.Hour, "1h ago": time.Hour, "2d ago": 2 * day} {
		if got, ok := Age(text); !ok || got != want {
			t.Errorf("%q: got %v, %t", text, got, ok)
		}
	}
	for _, text := range []string{"", "ago", "1 ago", "-1h ago", "now ago", "09:00"} {
		if got, ok := Age(text); ok {
			t.Errorf("%q: got %v", text, got)
		}
	}
}

func TestShownTimeMeansTheSameInAnotherZone(t *testing.T) {
	now := time.Unix(1_800_000_000, 0).In(time.FixedZone("", 12345))
	if got, err := ZonedMoment(MomentText(now), now); err != nil || !got.Equal(now) {
		t.Errorf("%s: got %v, %v", MomentText(now), got, err)
	}
	if got, err := ZonedMoment("09:00", now); err == nil {
		t.Errorf("a time without a zone was read as %v", got)
	}
}
