package node

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/replica"
)

func TestClockAlarmSaysWhatIsWrong(t *testing.T) {
	if got := clockAlarms(replica.ClockStatus{}); got != nil {
		t.Errorf("a right clock has the alarms %q", got)
	}
	for want, status := range map[string]replica.ClockStatus{
		"1h0m0s ahead of the other nodes' clocks": {Skew: time.Hour},
		"1h0m0s behind the other nodes' clocks":   {Skew: -time.Hour},
		"no majority tells which is right":        {Skew: time.Hour, Disputed: true},
		"oncemq cluster set-time":                 {LogAhead: time.Hour},
	} {
		if got := clockAlarms(status); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%+v: %q, want one alarm with %q", status, got, want)
		}
	}
}
