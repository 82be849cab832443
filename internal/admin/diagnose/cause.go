package diagnose

import (
	"regexp"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

var (
	// varying matches a UUID, an e-mail address, or a word that has a digit.
	varying = regexp.MustCompile(`(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[\w.+-]+@[\w.-]*\w|[a-z]*\d[a-z\d]*`)
	// status matches a status code with its label. It says what went wrong, and not with which message.
	status = regexp.MustCompile(
		`(?i)\b(?:(?:http(?:/[\d.]+)?(?: ?error)?|status|(?:status|response|error)[ _]?code)\W{1,3}[1-5]\d\d|` +
			`sqlstate\W{1,3}[\da-z]{5})\b`)
	// joined matches what remains of a decimal number, a date or an IP address.
	joined = regexp.MustCompile(`\*([-.:,/+]\*)+`)
)

// Cause returns a dead letter's description with each number and ID replaced by *, so that the failures of one bug are
// equal. It keeps HTTP statuses and SQLSTATEs.
func Cause(description string) string {
	cause, from := "", 0
	for _, code := range status.FindAllStringIndex(description, -1) {
		cause += mask(description[from:code[0]]) + description[code[0]:code[1]]
		from = code[1]
	}
	return cause + mask(description[from:])
}

func mask(text string) string {
	return joined.ReplaceAllLiteralString(varying.ReplaceAllLiteralString(text, "*"), "*")
}

// HasCause reports whether wanted is a dead letter's description, its [Cause], or has * for its status codes too.
func HasCause(description, wanted string) bool {
	return description == wanted ||
		(strings.Contains(wanted, "*") && (Cause(description) == wanted || mask(description) == wanted))
}

// maxGroups limits the distinct causes in a result, because Cause does not recognize every ID.
const maxGroups = 100

// grouper counts dead letters by their source, reason and cause.
type grouper struct {
	index map[adminapi.Death]int
	all   []adminapi.DeadLetterGroup
	// last and lastCause cache one result, so that a flood of equal descriptions skips the regular expressions.
	last, lastCause string
}

func (g *grouper) add(death adminapi.Death) {
	if death.Description != g.last {
		g.last, g.lastCause = death.Description, Cause(death.Description)
	}
	key := adminapi.Death{Queue: death.Queue, Reason: death.Reason, Description: g.lastCause}
	if _, known := g.index[key]; !known && len(g.index) >= maxGroups {
		key.Description = "(others)"
	}
	if _, known := g.index[key]; !known {
		g.index[key] = len(g.all)
		g.all = append(g.all, adminapi.DeadLetterGroup{Death: key, Example: death.Description})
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
