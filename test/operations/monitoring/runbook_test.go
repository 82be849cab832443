package monitoring

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	rulesFile   = "../../../packaging/watch/alerts.yaml"
	runbookPage = "docs/operations/runbook.md"
)

func readText(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	testkit.Must(t, err)
	return string(text)
}

// sectionAt returns the section of the runbook to which a runbook_url leads.
func sectionAt(t *testing.T, url string) string {
	_, anchor, _ := strings.Cut(url, "/"+runbookPage+"#")
	for section := range strings.SplitSeq(readText(t, "../../../"+runbookPage), "\n### ") {
		if title, _, _ := strings.Cut(section, "\n"); strings.ToLower(title) == anchor {
			return section
		}
	}
	t.Fatalf("%q leads to no section of the runbook", url)
	return ""
}

var firstCommand = regexp.MustCompile("\nFirst run `(oncemq [^`]+)`")

func TestEachAlertLeadsToItsSectionOfTheRunbook(t *testing.T) {
	type rule struct {
		Alert, Record string
		Annotations   map[string]string
	}
	var file struct{ Groups []struct{ Rules []rule } }
	testkit.Must(t, yaml.Unmarshal([]byte(readText(t, rulesFile)), &file))
	rules := slices.DeleteFunc(file.Groups[0].Rules, func(r rule) bool { return r.Record != "" })
	for _, rule := range rules {
		section := sectionAt(t, rule.Annotations["runbook_url"])
		ownTitle := strings.HasPrefix(section, rule.Alert+"\n")
		if !ownTitle || !firstCommand.MatchString(section) || !strings.Contains(section, "\n- ") {
			t.Errorf("%s needs its own section, with a first command and a cure:\n%s", rule.Alert, section)
		}
	}
	if sections := strings.Count(readText(t, "../../../"+runbookPage), "\n### "); sections != len(rules) {
		t.Errorf("the runbook has %d sections for %d alerts", sections, len(rules))
	}
}
