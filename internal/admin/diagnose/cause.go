package diagnose

import (
	"regexp"
	"strings"

	"github.com/oncemq/oncemq/internal/admin"
)

var (
	// varying matches a UUID, an e-mail address, or a word that has a digit.
	varying = regexp.MustCompile(`(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[\w.+-]+@[\w.-]*\w|[a-z]*\d[a-z\d]*`)
	// joined matches what remains of a decimal number, a date or an IP address.
	joined = regexp.MustCompile(`\*([-.:,/+]\*)+`)
)

// Cause returns a dead letter's description with each number and ID replaced by *, so that the failures of one bug are
// equal.
func Cause(description string) string {
	return joined.ReplaceAllLiteralString(varying.ReplaceAllLiteralString(description, "*"), "*")
}

// HasCause reports whether a dead letter's description is wanted, or has wanted as its [Cause].
func HasCause(description, wanted string) bool {
	return description == wanted || (strings.Contains(wanted, "*") && Cause(description) == wanted)
}

// maxGroups limits the distinct causes in a result, because Cause does not recognize every ID.
const maxGroups = 100

// grouper counts dead letters by their source, reason and cause.
type grouper struct {
	index map[admin.Death]int
	all   []admin.DeadLetterGroup
	// last and lastCause cache one result, so that a flood of equal descriptions skips the regular expressions.
	last, lastCause string
}

func (g *grouper) add(death admin.Death) {
	if death.Description != g.last {
		g.last, g.lastCause = death.Description, Cause(death.Description)
	}
	key := admin.Death{Queue: death.Queue, Reason: death.Reason, Description: g.lastCause}
	if _, known := g.index[key]; !known && len(g.index) >= maxGroups {
		key.Description = "(others)"
	}
	if _, known := g.index[key]; !known {
		g.index[key] = len(g.all)
		g.all = append(g.all, admin.DeadLetterGroup{Death: key, Example: death.Description})
		if key.Description == g.lastCause {
			g.all[g.index[key]].Description = death.Description // until one differs
		}
	}
	group := &g.all[g.index[key]]
	group.Messages++
	if death.Description != group.Example {
		group.Description = key.Description
	}
	group.Time = death.Time
}
