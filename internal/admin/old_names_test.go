package admin

import (
	"os"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testkit"
)

// Package cli tests that each documented pair works.
func TestEveryOldNameIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/old-names.md")
	testkit.Must(t, err)
	want := func(plain, old string) {
		if !strings.Contains(string(page), "| `"+plain+"` | `"+old+"` |") {
			t.Errorf("old-names.md lacks the pair %s and %s", plain, old)
		}
	}
	for old, plain := range plainKeys {
		want(plain, old)
	}
	short := strings.NewReplacer("GET /api/v1/", "", "POST /api/v1/", "", "{name}", "NAME").Replace
	for plain, old := range oldRoutes {
		want(short(plain), short(old.route))
	}
}

func TestKeysThatUsersChooseGetNoAlias(t *testing.T) {
	got := string(encode(object{"room": MessageSummary{Properties: map[string]string{"life": "long"}}}))
	if strings.Contains(got, "capacity") || strings.Contains(got, "incarnation") {
		t.Errorf("a map's key got an alias: %s", got)
	}
}
