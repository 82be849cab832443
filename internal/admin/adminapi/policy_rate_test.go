package adminapi

import (
	"strings"
	"testing"
)

func TestRateIsReadAsPeopleWriteIt(t *testing.T) {
	for text, want := range map[string]string{
		"100/s": "100/s", " 100 / second ": "100/s", "100/1s": "100/s", "10/5m": "10/5m", "5000/h": "5000/h",
		"60/min": "60/m", "10/60s": "10/m", "3/1.5s": "3/1500ms", "1/week": "1/7d", "5_000/H": "5000/h", "0": "0",
	} {
		if got, err := ReadSetting("max-rate", text); got != want || err != nil {
			t.Errorf("%q gives %v, %v; want %s", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"100": "such as 100/s", "": "not a rate", "0.5/s": "whole number", "-1/s": "not a rate", "0/s": "no delivery",
		"100/": "its period", "100/60": "the unit is missing", "10/100ms": "from 1s", "1/-5s": "from 1s",
		"1/2y": "its period", "1/400d": "to 366d", "1/M": "its period", "1/s/s": "its period", "100000001/s": "too many",
	} {
		if _, err := ReadSetting("group-rate", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives %v; want %q", text, err, want)
		}
	}
}
