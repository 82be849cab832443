package input

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
)

var (
	momentForm = regexp.MustCompile(
		`^(\d{4}-\d\d-\d\d|(?i:today|yesterday))?[Tt ]*(?:(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?)? *([-+A-Za-z]\S*)?$`)

	errMoment = errors.New(`not a time; write a time of day such as 09:00, a date such as "2026-03-01 09:00", ` +
		`an age such as "1h ago", or now`)
)

// Age reads how long ago something was: "now", or a [Duration] that "ago" may follow. It is never negative.
func Age(text string) (age time.Duration, ok bool) {
	text = Clean(text)
	if strings.EqualFold(text, "now") {
		return 0, true
	}
	age, err := Duration(strings.TrimSuffix(text, " ago"))
	return max(0, age), err == nil && age >= 0
}

// MomentText writes a time for people, to the second and in this machine's zone. [Moment] reads it on any machine. No
// space comes before the offset, so that scripts find a table's later columns where they were without it.
func MomentText(t time.Time) string { return t.Local().Format(time.DateTime + "-07:00") }

// ZonedMoment is [Moment] for a text from another machine, which must name its zone.
func ZonedMoment(text string, now time.Time) (time.Time, error) {
	at, err := Moment(text, now)
	if err == nil && momentForm.FindStringSubmatch(Clean(text))[4] == "" {
		return time.Time{}, errors.New("the time needs a zone, such as UTC, +02:00 or Europe/Berlin")
	}
	return at, err
}

// Moment reads a date, a time of day, or both, with an optional zone: Z, UTC, an offset, or a name such as
// Europe/Berlin. The defaults are the zone of now, the date of now in the zone, and midnight. A time that a change of
// the clocks skips or repeats is an error.
func Moment(text string, now time.Time) (time.Time, error) {
	m := momentForm.FindStringSubmatch(Clean(text))
	if m == nil || (m[1] == "" && m[2] == "") {
		return time.Time{}, errMoment
	}
	zone, err := zoneOf(m[4], now.Location())
	if err != nil {
		return time.Time{}, err
	}
	date := m[1]
	year, month, today := now.In(zone).Date()
	switch strings.ToLower(date) {
	case "", "today":
		date = time.Date(year, month, today, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	case "yesterday":
		date = time.Date(year, month, today-1, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	}
	clock, err := time.Parse(time.DateTime, date+" "+cmp.Or(m[2], "00:00")+cmp.Or(m[3], ":00"))
	if err != nil {
		return time.Time{}, errMoment
	}
	return whenClocksShow(clock, zone)
}

func zoneOf(name string, local *time.Location) (*time.Location, error) {
	switch strings.ToUpper(name) {
	case "":
		return local, nil
	case "Z", "UTC", "GMT":
		return time.UTC, nil
	}
	for _, layout := range []string{"-07:00", "-0700", "-07"} {
		if t, err := time.Parse(layout, name); err == nil {
			_, offset := t.Zone()
			return time.FixedZone(name, offset), nil
		}
	}
	// Abbreviations such as IST stand for several zones.
	if zone, err := time.LoadLocation(name); err == nil && strings.Contains(name, "/") {
		return zone, nil
	}
	return nil, fmt.Errorf("unknown time zone %q; after a 24-hour time, write UTC, an offset such as +02:00, "+
		"or a name such as Europe/Berlin", name)
}

// whenClocksShow returns the one moment at which the clocks of a zone show what clock shows in UTC.
func whenClocksShow(clock time.Time, zone *time.Location) (time.Time, error) {
	var found []time.Time
	for _, near := range []time.Duration{-day, day} {
		_, offset := clock.Add(near).In(zone).Zone()
		at := clock.Add(-time.Duration(offset) * time.Second).In(zone)
		if _, actual := at.Zone(); actual == offset {
			found = append(found, at)
		}
	}
	switch {
	case len(found) == 0:
		return time.Time{}, errors.New("the clocks skipped that time; add an offset such as +02:00")
	case !found[0].Equal(found[len(found)-1]):
		return time.Time{}, fmt.Errorf("ambiguous: the clocks showed that time twice; write %s or %s",
			found[0].Format(time.RFC3339), found[1].Format(time.RFC3339))
	}
	return found[0], nil
}
