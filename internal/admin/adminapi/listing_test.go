package adminapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func TestListingReadsAllPagesUnlessItHasALimit(t *testing.T) {
	t.Parallel()
	var queries []string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		queries = append(queries, r.URL.RawQuery)
		if r.FormValue("offset") == "" {
			fmt.Fprint(w, `{"links": [{"name": "a"}], "total": 2, "next": 1, "unreachable": [{"node": 2}]}`)
		} else {
			fmt.Fprint(w, `{"links": [{"name": "b"}], "total": 2, "unreachable": [{"node": 2}, {"node": 3}]}`)
		}
	}))
	defer s.Close()
	node := Client{Addr: s.Listener.Addr().String()}
	links := ListLinks().With(Is(&FieldsOf[Link]().User, "a&b"))

	first, err := links.With(Limit(1)).Do(t.Context(), node)
	if err != nil || len(first.Items) != 1 || first.Total != 2 {
		t.Errorf("with a limit: %+v, %v", first, err)
	}
	all, err := links.Do(t.Context(), node)
	if err != nil || len(all.Items) != 2 || all.Items[1].Name != "b" || len(all.Unreachable) != 2 {
		t.Errorf("without a limit: %+v, %v", all, err)
	}
	const where = "where=user%3Da%26b"
	want := []string{"limit=1&" + where, "limit=10000&" + where, "limit=10000&offset=1&" + where}
	if !slices.Equal(queries, want) {
		t.Errorf("asked for %q, want %q", queries, want)
	}
}

func TestRequestsThatShareAnOriginKeepTheirOwnParameters(t *testing.T) {
	t.Parallel()
	origin := GetQueue("a/b").With(Where("1"), Where("2"), Where("3"), Stale.If(false))
	left, right := origin.With(Where("left")), origin.With(Where("right"))
	const common = "/api/v1/queues/a%2Fb?where=1&where=2&where=3"
	got := []string{origin.target(), left.target(), right.target()}
	if want := []string{common, common + "&where=left", common + "&where=right"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFieldsStandForTheirJSONKeys(t *testing.T) {
	t.Parallel()
	f := FieldsOf[QueueRate]()
	if got := strings.Join(Keys(&f.Name, &f.InFlight, &f.StoredRate), " "); got != "name in_flight stored_per_s" {
		t.Errorf("the keys are %q", got)
	}
	defer func() {
		if recover() == nil {
			t.Error("a field of an ordinary value has a key")
		}
	}()
	Key(&new(Queue).Name)
}
