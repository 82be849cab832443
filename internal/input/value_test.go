package input

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// check compares a reader's results with the wanted ones. A wanted string is a part of the error.
func check[T any](t *testing.T, read func(string) (T, error), cases map[string]any) {
	t.Helper()
	for text, want := range cases {
		got, err := read(text)
		if wantText, refused := want.(string); refused && (err == nil || !strings.Contains(err.Error(), wantText)) ||
			!refused && (err != nil || fmt.Sprint(got) != fmt.Sprint(want)) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestNumber(t *testing.T) {
	check(t, Number, map[string]any{
		"0": 0, "00": 0, "007": 7, "09000": 9000, "10000": 10000, " 10000\u00a0": 10000, `"10000"`: 10000,
		"' 10000 '": 10000, "+10000": 10000, "10_000": 10000, "1e4": 10000, "1.5E+06": 1500000, "10000.0": 10000,
		"10000.000": 10000, "10.00": 10, "0x2710": 10000, "0o17": 15, "18446744073709551615": ^uint64(0),
		"10.000": "write 10000 or 10", "1.500": "write 1500 or 1.5", "100.000": "write 100000 or 100",
		"+10.000": "ambiguous", "10,000": "such as 10000", "1.000.000": "such as 1000000", "10 000": "such as 10000",
		"10'000": "such as 10000", "1,00,000": "such as 100000", "010000": "write 10000 without", "010": "octal",
		"0_10": "octal", "-1": "negative", "1.5": "whole number", "1,5": "whole number", "": "whole number",
		"10k": "whole number", "1/2": "whole number", "1e999999999": "whole number", `"1'`: "whole number",
		"18446744073709551616": "too large",
	})
}

func TestSize(t *testing.T) {
	check(t, Size, map[string]any{
		"0": 0, "4096": 4096, "4096B": 4096, "4096 bytes": 4096, "64KiB": 64 << 10, "10 MiB": 10 << 20,
		"10mib": 10 << 20, "10Mi": 10 << 20, `"10MiB"`: 10 << 20, "1.5GiB": 3 << 29, "0.1KiB": 102, "1TiB": 1 << 40,
		"0x1B": 27, "1e3": 1000,
		"10MB": "write 10MiB", "10 m": "write 10MiB", "1.500MiB": "ambiguous", "010MiB": "octal", "1,5GiB": "write 1.5",
		"1.5": "number of bytes", "MiB": "number of bytes", "5s": "number of bytes", "5iB": "number of bytes",
		"-1MiB": "negative", "9999999999TiB": "too large",
	})
}

func TestDuration(t *testing.T) {
	check(t, Duration, map[string]any{
		"0": time.Duration(0), "5s": 5 * time.Second, ` "5 s" `: 5 * time.Second, "5S": 5 * time.Second,
		"1.500s": 1500 * time.Millisecond, "1h 30m": 90 * time.Minute, "10 minutes": 10 * time.Minute,
		"2 Hours": 2 * time.Hour, "7d": 168 * time.Hour, "1d12h": 36 * time.Hour, "0.5d": 12 * time.Hour,
		"1w": 168 * time.Hour, "-5s": -5 * time.Second,
		"5": "write 5ms, 5s", "5M": "not a time", "1y": "not a time", "": "not a time", "5s5": "not a time",
		"00:05:00": "not a time", "1,5s": "write 1.5s", "99999999d": "too large",
	})
}

func TestMilliseconds(t *testing.T) {
	check(t, Milliseconds, map[string]any{
		"0": 0, "0s": 0, "5000": 5000, `"5000"`: 5000, "5s": 5000, "0.25s": 250, "0.500s": 500, "250ms": 250,
		"1m30s": 90000, "366d": 31622400000,
		"5.000": "ambiguous", "5.000ms": "ambiguous", "5,000ms": "ambiguous", "05000": "octal", "-5s": "negative",
		"1.5": "milliseconds", "soon": "milliseconds", "10us": "whole number of milliseconds",
	})
}

func TestBool(t *testing.T) {
	check(t, Bool, map[string]any{
		"true": true, "TRUE": true, " yes ": true, `"on"`: true, "1": true, "T": true,
		"false": false, "No": false, "off": false, "0": false, "": "true or false", "2": "true or false",
	})
}

func TestUnpadded(t *testing.T) {
	for text, want := range map[string]string{"010": "10", "0": "0", "000": "0", "064KiB": "64KiB", "0x10": "0x10"} {
		if got := Unpadded(text); got != want {
			t.Errorf("%q: %q; want %q", text, got, want)
		}
	}
}
