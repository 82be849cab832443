package config

import (
	"strings"
	"testing"
	"time"
)

func TestTimeoutsAreSettings(t *testing.T) {
	parse := func(set ...string) (Serve, error) {
		values, err := Sources{Set: set}.Load()
		if err != nil {
			t.Fatal(err)
		}
		return values.Parse()
	}
	s, err := parse("idle-timeout=5m", "tx-idle-timeout=2s", "tx-timeout=1h")
	want := Timeouts{5 * time.Minute, 2 * time.Second, time.Hour, 8 * time.Second}
	if err != nil || s.Timeouts != want {
		t.Errorf("got %+v, %v; want %+v", s.Timeouts, err, want)
	}
	for value, valid := range map[string]bool{"0": true, "1h": true, "-1s": false, "2h": false, "60": false} {
		if _, err := parse("drain-time=" + value); (err == nil) != valid {
			t.Errorf("drain-time=%s: got %v", value, err)
		}
	}
	for _, name := range []string{"idle-timeout", "tx-idle-timeout", "tx-timeout"} {
		for _, value := range []string{"-1s", "5ms", "60"} {
			if _, err := parse(name + "=" + value); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s=%s: got %v, want an error that names the setting", name, value, err)
			}
		}
	}
}
