package input

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

const day = 24 * time.Hour

// timeUnits has no months or years, because their length varies.
var timeUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond,
	"ms": time.Millisecond, "msec": time.Millisecond, "millis": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": day, "day": day, "w": 7 * day, "week": 7 * day,
}

var (
	timePart = regexp.MustCompile(`^([\d.,_]+)[\s\x{a0}\x{202f}]*(\pL+)\s*`)

	errDuration = errors.New("not a time; write a number with the unit ms, s, m, h or d, such as 90s or 24h")
)

// Duration reads a time with its unit: all that time.ParseDuration reads, and also 7d, 2w, 5 s, 1h 30m or 10 minutes.
// Only 0 needs no unit.
func Duration(text string) (time.Duration, error) {
	text = Clean(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if n, err := Number(text); err == nil {
		return 0, fmt.Errorf("the unit is missing; write %[1]dms, %[1]ds, %[1]dm, %[1]dh or %[1]dd", n)
	}
	return sumParts(text)
}

// Milliseconds reads a time whose unit is optional: a [Number] of milliseconds, or a time as for [Duration].
func Milliseconds(text string) (uint64, error) {
	text = Clean(text)
	n, err := Number(text)
	if !errors.Is(err, errNumber) {
		return n, err
	}
	d, err := sumParts(strings.TrimPrefix(text, "+"))
	switch {
	case errors.Is(err, errDuration):
		return 0, errors.New("not a time; write a whole number of milliseconds, or a number with the unit ms, s, m, " +
			"h or d, such as 30s")
	case err == nil && d%time.Millisecond != 0:
		return 0, errors.New("not a whole number of milliseconds; round it")
	}
	return uint64(d.Milliseconds()), err
}

// sumParts adds up numbers with units, such as 1h 30m.
func sumParts(text string) (time.Duration, error) {
	sum := new(big.Rat)
	for first := true; first || text != ""; first = false {
		m := timePart.FindStringSubmatch(text)
		if m == nil || m[2] == "M" { // minutes or months
			return 0, errDuration
		}
		name := strings.ToLower(m[2])
		unit, ok := timeUnits[name]
		if !ok && len(name) > 2 {
			unit, ok = timeUnits[strings.TrimSuffix(name, "s")]
		}
		if err := unambiguous(strings.TrimLeft(m[1], "0")); err != nil {
			return 0, err
		}
		r, err := Decimal(m[1])
		if err != nil && commaForm.MatchString(m[1]) {
			return 0, fmt.Errorf("%w%s", err, m[2])
		}
		if err != nil || !ok {
			return 0, errDuration
		}
		sum.Add(sum, r.Mul(r, big.NewRat(int64(unit), 1)))
		text = text[len(m[0]):]
	}
	n := new(big.Int).Quo(sum.Num(), sum.Denom())
	if !n.IsInt64() {
		return 0, errLarge
	}
	return time.Duration(n.Int64()), nil
}
