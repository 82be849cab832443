// Package schedule computes the due times and the messages of schedules. The leader puts its results into the log, and
// the admin API checks and previews definitions with it. The replicated state must not import it, because its results
// depend on a library and on the node's zone data.
package schedule

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	cron "github.com/netresearch/go-cron"
)

// Calendar is a cron expression in a time zone. It is safe for concurrent use.
type Calendar struct {
	// clock matches readings of a clock, which it gets as times in UTC. The library's own rules for changes of the
	// clocks are not the documented ones.
	clock *cron.SpecSchedule
	zone  *time.Location
}

// parser reads expressions as Vixie cron does: if both fields for the day are restricted, either may match.
var parser = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
	cron.DowOrDom | cron.StepWildcard | cron.StrictDays | cron.Extended).WithMaxSearchYears(50)

// Parse reads a cron expression of five fields and the name of a time zone, which is UTC if it is empty.
func Parse(expression, zone string) (Calendar, error) {
	const form = `want MINUTE HOUR DAY MONTH WEEKDAY, such as "30 2 * * MON-FRI"`
	if strings.Contains(expression, "TZ=") {
		return Calendar{}, fmt.Errorf("cron %.100q: give the time zone as zone", expression)
	}
	parsed, err := parser.Parse(expression)
	if word, ok := errors.AsType[*strconv.NumError](err); ok {
		err = fmt.Errorf("%q is no number or name that its field takes", word.Num)
	}
	if err != nil {
		return Calendar{}, fmt.Errorf("cron %.100q: %.200s; %s", expression, err.Error(), form)
	}
	clock, ok := parsed.(*cron.SpecSchedule)
	if !ok || clock.Minute == 0 || clock.Hour == 0 { // a field of only commas would be searched for a long time
		return Calendar{}, fmt.Errorf("cron %.100q: %s", expression, form)
	}
	clock.Location = time.UTC
	if clock.Next(time.Unix(0, 0).UTC()).IsZero() {
		return Calendar{}, fmt.Errorf("cron %.100q: there is no such day", expression)
	}
	location, err := loadZone(zone)
	if err != nil {
		return Calendar{}, fmt.Errorf("zone %.100q: %w; want a name such as Europe/Berlin or UTC", zone, err)
	}
	return Calendar{clock, location}, nil
}

// zones caches each *time.Location by its name, because loading one reads a file.
var zones sync.Map

func loadZone(name string) (*time.Location, error) {
	if known, ok := zones.Load(name); ok {
		return known.(*time.Location), nil
	}
	// The other names in a directory of zones, such as localtime and right/UTC, begin with a small letter.
	isPortable := name == "" || ('A' <= name[0] && name[0] <= 'Z' && name != "Local" &&
		!strings.Contains(name, "//") && !strings.Contains(name, "."))
	zone, err := time.LoadLocation(name)
	if err != nil || !isPortable {
		return nil, errors.New("there is no such time zone")
	}
	zones.Store(name, zone)
	return zone, nil
}

// Next returns the first due time after t, in the calendar's zone. It is the zero time if there is none.
//
// An expression for all hours is due whenever the clock matches it. Any other is due once for each reading: when the
// clock first shows it, or has jumped over it.
func (c Calendar) Next(t time.Time) time.Time {
	const allHours = 1<<24 - 1
	once := c.clock.Hour&allHours != allHours
	// Each round searches one period in which the zone's offset is constant.
	for within := t.In(c.zone); ; {
		start, end := within.ZoneBounds()
		if !end.IsZero() && !end.After(within) { // package time can end a leap year a day early
			end = end.Add(24 * time.Hour)
		}
		offset := offsetAt(within)
		after := t.UTC().Add(offset)
		before := start.Add(-time.Second)
		if shown := before.UTC().Add(offsetAt(before)); once && shown.After(after) {
			after = shown
		}
		reading := c.clock.Next(after)
		switch due := reading.Add(-offset); {
		case reading.IsZero():
			return time.Time{}
		case end.IsZero() || due.Before(end):
			return due.In(c.zone)
		case once && reading.Before(end.UTC().Add(offsetAt(end))):
			return end
		}
		t, within = end.Add(-time.Second), end
	}
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}
