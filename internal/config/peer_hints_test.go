package config

import (
	"errors"
	"maps"
	"strings"
	"testing"
)

func TestPeerHints(t *testing.T) {
	got, err := parsePeerHints("2=mq2.example.org:5673, 3 = [fd00::3]:5673")
	if want := map[uint64]string{2: "mq2.example.org:5673", 3: "[fd00::3]:5673"}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	for list, want := range map[string]string{
		"10.0.0.2:5673":    "isn't ID=ADDR",
		"mq2=a:1":          "isn't ID=ADDR",
		"2=a:1,2=b:1":      "named twice",
		"2=10.0.0.2":       "not host:port",
		"2=0.0.0.0:5673":   "can't connect",
		"2=10.0.0.2:5673,": "isn't ID=ADDR",
	} {
		if _, err := parsePeerHints(list); !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", list, err, want)
		}
	}
}
