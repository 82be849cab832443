package adminapi

import "testing"

func TestManyAttemptsWithoutAPauseGetAWarning(t *testing.T) {
	for _, tt := range []struct {
		own, general Settings
		want         int
	}{
		{Settings{"max-failures": 100}, nil, 1},
		{Settings{"max-failures": "100"}, Settings{"max-bytes": 1}, 1},
		{Settings{"max-failures": 10}, nil, 0},
		{Settings{"max-failures": 100, "redelivery-delay": 1000}, nil, 0},
		{Settings{"max-failures": 100}, Settings{"redelivery-delay": 1000}, 0},
	} {
		got := RetryWarnings(Policy{Pattern: "q", Settings: tt.own}, []Policy{{Pattern: "#", Settings: tt.general}})
		if len(got) != tt.want {
			t.Errorf("%v below %v: %q", tt.own, tt.general, got)
		}
	}
}
