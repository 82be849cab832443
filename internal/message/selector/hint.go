package selector

import (
	"fmt"
	"regexp"
	"strings"
)

// slips are the usual reasons why a valid selector matches nothing. Each pattern captures a value.
var slips = []struct {
	pattern *regexp.Regexp
	hint    string
}{
	{regexp.MustCompile(`(?i)(?:=|<>|\bin\s*\()\s*"([^"']{1,60})"`), `"%[1]s" names a property; write text as '%[1]s'`},
	{regexp.MustCompile(`(?i)(?:[=<>]|\bin\s*\()\s*'(-?[\d.]{1,60})'`), `'%[1]s' is text; write a number as %[1]s`},
	{
		regexp.MustCompile(`(?:^|[^<>])=\s*(\d{1,60})(?:$|[\s)])`),
		`%[1]s is a number; if it was sent as text, write '%[1]s'`,
	},
	{regexp.MustCompile(`(?i)\blike\s*'([^'*]{0,60})\*`), `* is a plain character; write '%[1]s%%' for any ending`},
	{regexp.MustCompile(`=\s*([\pL_][\pL\d_]{0,60})(?:$|[\s)])`), `%[1]s names a property; write text as '%[1]s'`},
}

var boolean = regexp.MustCompile(`^(?i:true|false)$`)

// Hint returns a sentence for a person whose selector has matched no message, or "" if it shows no common slip.
func Hint(text string) string {
	for _, slip := range slips {
		if found := slip.pattern.FindStringSubmatch(text); found != nil && !boolean.MatchString(found[1]) {
			return fmt.Sprintf(slip.hint, found[1])
		}
	}
	return ""
}

// CheckQuotes refuses a selector that compares with a word in double quotes, which names a property. It is for places
// where nobody would notice that nothing matches.
func CheckQuotes(text string) error {
	// The pieces with an odd index are inside string literals.
	for i, piece := range strings.Split(text, "'") {
		if found := slips[0].pattern.FindStringSubmatch(piece); found != nil && i%2 == 0 {
			return fmt.Errorf("selector: "+slips[0].hint+", or put that property on the left", found[1])
		}
	}
	return nil
}
