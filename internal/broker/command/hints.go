package command

import (
	"slices"
	"strings"
)

// hints are those of ActiveMQ Classic's options in a name that do not change which messages a consumer gets. The state
// depends on this list, so a new entry needs a feature level.
var hints = []string{"consumer.prefetchSize", "consumer.dispatchAsync"}

// CutHints returns a name without the options at its end, as in jobs?consumer.prefetchSize=1. It reports false unless
// there are some, and all are hints.
func CutHints(name string) (plain string, ok bool) {
	plain, options, found := strings.Cut(name, "?")
	if !found || plain == "" {
		return name, false
	}
	for option := range strings.SplitSeq(options, "&") {
		if key, _, _ := strings.Cut(option, "="); !slices.Contains(hints, key) {
			return name, false
		}
	}
	return plain, true
}
