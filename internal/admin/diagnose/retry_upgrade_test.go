package diagnose

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestRetryChangesNameThePoliciesWithAnotherMeaning(t *testing.T) {
	const limit, delay = "max-failures", "redelivery-delay"
	const onlyWaits = `^- The policy "q": [^\n]* wait during a pause.\n$`
	type settings = adminapi.Settings
	type n = json.Number
	for name, c := range map[string]struct {
		own, general settings
		want         string
	}{
		"no retry setting": {settings{"max-messages": n("5")}, nil, `^$`},
		"few attempts":     {settings{limit: n("10")}, nil, `^$`},
		"no delay":         {settings{delay: n("0")}, nil, `^$`},
		"both, no pause":   {settings{limit: n("100")}, settings{delay: n("0")}, `^$`},
		"under retry-for":  {settings{limit: n("100")}, settings{"retry-for": n("3600000")}, `^$`},
		"both":             {settings{limit: n("10"), delay: n("5000")}, nil, onlyWaits},
		"both, inherited":  {settings{delay: n("5000")}, settings{limit: n("3")}, onlyWaits},
		"many attempts": {
			settings{limit: n("100")},
			nil,
			`now, .*100 attempts in 0s.*\n.*the first 10 at once.*\n.*: oncemq policy update q redelivery-delay=0\n$`,
		},
		"no limit": {settings{limit: n("0")}, nil, `for ever, without a pause.\n.*for ever, the first 10 .*\n.*delay=0\n$`},
		"a delay": {
			settings{delay: n("5000")},
			nil,
			`now, .*10 attempts in 45s.*\n.*721 attempts in 1h0m0s.*\n.*: oncemq policy update q max-failures=10\n$`,
		},
	} {
		policies := []adminapi.Policy{{Pattern: "q", Settings: c.own}, {Pattern: "#", Settings: c.general}}
		if got := strings.Join(RetryChanges(policies), ""); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: got %q, want %s", name, got, c.want)
		}
	}
}
