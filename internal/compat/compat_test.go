package compat

import (
	"log"
	"strings"
	"sync"
	"testing"
)

func TestOnlyTheExactValueCountsAndATypoIsLoggedOnce(t *testing.T) {
	defer log.SetOutput(log.Writer())
	for value, warnings := range map[string]int{"": 0, "0.5": 0, "0.6": 0, "v0.5": 1, "0.50": 1} {
		var logged strings.Builder
		log.SetOutput(&logged)
		warning = sync.Once{}
		t.Setenv(Variable, value)
		for range 2 {
			if got := V05(); got != (value == "0.5") {
				t.Errorf("%q: %t", value, got)
			}
		}
		if strings.Count(logged.String(), "has no effect") != warnings {
			t.Errorf("%q: logged %q, want %d warnings", value, &logged, warnings)
		}
	}
}
