package admin

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// PatternWarnings returns a sentence if a valid pattern of a policy can match no address, or looks like another
// broker's wildcard. Such a policy is accepted, because earlier releases accepted it.
func PatternWarnings(text string) []string {
	const events = command.EventsPrefix + command.AnyWords
	var why string
	switch {
	case strings.Contains(text, "::"):
		why = `matches no address, because no name contains "::"; name the queue or the topic alone`
	case strings.ContainsFunc(text, unicode.IsControl):
		why = "matches no address, because no name contains control characters"
	case strings.HasPrefix(text, "$") && (text+"." == command.EventsPrefix || !pattern.Overlaps(text, events)):
		why = "matches no address, because only the topics " + events + " begin with $"
	case text == ">" || strings.HasSuffix(text, ".>"):
		why = `matches only a name that ends in ">"; the wildcard for any number of words is #`
	default:
		return nil
	}
	return []string{fmt.Sprintf("the pattern %q %s", text, why)}
}
