package admin

import (
	"bytes"
	"encoding/json"
	"flag"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestListsAreFilteredSortedAndPaged(t *testing.T) {
	type item struct {
		Name string `json:"n"`
		Size uint64 `json:"s"`
	}
	for query, want := range map[string]string{
		"":                         `{k:[{n:a,s:10},{n:b,s:9},{n:c,s:10}],total:3}`,
		"sort=-s&limit=2":          `{k:[{n:a,s:10},{n:c,s:10}],next:2,total:3}`,
		"sort=-s&limit=2&offset=2": `{k:[{n:b,s:9}],total:3}`,
		"where=s>9&where=n!=a":     `{k:[{n:c,s:10}],total:1}`,
		"where=n~[ab]&where=s<10":  `{k:[{n:b,s:9}],total:1}`,
		"fields=s,s&limit=2":       `{k:[{s:10},{s:9}],next:2,total:3}`,
		"fields=s,n&offset=2":      `{k:[{n:c,s:10}],total:3}`,
		"fields=n&offset=3":        `{k:[],total:3}`,
		"fields=x":                 "the fields are n, s",
		"offset=9":                 `{k:[],total:3}`,
		"sort=x":                   "the fields are n, s",
		"where=s=many":             "is a number",
		"where=n~(":                "status:400",
		"where=n":                  "status:400",
		"limit=0":                  "status:400",
	} {
		w := httptest.NewRecorder()
		r := httptest.NewRequest("GET", "/?"+query, nil)
		if err := writePage(w, r, "k", "n", []item{{"c", 10}, {"b", 9}, {"a", 10}}); err != nil {
			writeError(w, adminapi.StatusOf(err), err)
		}
		if got := strings.ReplaceAll(w.Body.String(), `"`, ""); !strings.Contains(got, want) {
			t.Errorf("%s: %s", query, got)
		}
	}
}

var rewrite = flag.Bool("rewrite", false, "regenerate docs/openapi.json and the functions of package adminapi")

// The document is committed so that any change to the API or its permissions appears in code review.
func TestOpenAPIIsCommitted(t *testing.T) {
	testkit.CheckoutOnly(t)
	const file = "../../docs/openapi.json"
	now, err := json.MarshalIndent(openAPI(), "", " ")
	if *rewrite {
		err = os.WriteFile(file, now, 0o644)
	}
	if was, _ := os.ReadFile(file); err != nil || !bytes.Equal(was, now) {
		t.Errorf("%s differs (%v): go test ./internal/admin -rewrite", file, err)
	}
}
