package trace_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// wantListed compares the IDs on all pages of the console's browser, and returns the last page.
func (b *broker) wantListed(name, query, want string) (page adminapi.Previews) {
	b.t.Helper()
	var ids []string
	for after := "0"; after != ""; after = page.Next {
		page = adminapi.Previews{}
		w := b.get(adminapi.Path("queues", name, "previews") + "?page-size=2&after=" + after + "&" + query)
		testkit.Must(b.t, json.Unmarshal(w.Body.Bytes(), &page))
		for _, m := range page.Messages {
			ids = append(ids, *m.ID)
		}
	}
	if got := fmt.Sprint(ids); got != want {
		b.t.Errorf("%s?%s: got %s, want %s", name, query, got, want)
	}
	return page
}

// consume adds a record to the history of q, and returns its time.
func (b *broker) consume(id string) string {
	b.commit(nil, id+"@q")
	b.commit(b.take(1, "q"))
	return time.UnixMilli(b.state.Now).UTC().Format(time.RFC3339Nano)
}

func TestHistoryIsBrowsedByTimeInBothDirections(t *testing.T) {
	b := newBroker(t, "#")
	var left []string
	for _, id := range numbered(7, "%d") {
		left = append(left, b.consume(id))
	}
	h := b.state.Machine.History("q")
	b.must(&command.Move{From: "$history.q", Incarnation: h.Incarnation, Positions: []uint64{h.First + 3}})
	for query, want := range map[string]string{
		"newest-first=true":                      "[6 5 4 2 1 0]",
		"since=" + left[1] + "&until=" + left[5]: "[1 2 4]",
		"newest-first=true&since=" + left[3]:     "[6 5 4]",
		"newest-first=true&until=" + left[3]:     "[2 1 0]",
		"until=" + left[0]:                       "[]",
	} {
		b.wantListed("$history.q", query, want)
	}
	b.state.Now -= 1000
	b.must(&command.SetTime{Wall: b.state.Now})
	b.consume("early")
	b.wantListed("$history.q", "until="+left[1], "[0 early]")
}

func TestTimeInALongHistoryIsFoundInOneCall(t *testing.T) {
	b := newBroker(t, "#")
	others := func() {
		b.commit(nil, slices.Repeat([]string{"other@q"}, 1500)...)
		b.must(&command.QueuePurge{Name: "q"})
	}
	others()
	b.consume("wanted")
	period := state.Period{Since: b.state.Now, Until: b.state.Now + 1}
	others()
	for _, period.NewestFirst = range []bool{false, true} {
		r, _ := b.state.Machine.List(nil, state.BrowseQuery{Name: "$history.q", Limit: 9, Period: period})
		if len(r.Messages) != 1 || r.More {
			t.Errorf("%+v: %d records, more: %t", period, len(r.Messages), r.More)
		}
	}
}

func TestSubscriptionIsBrowsedOnlyThroughItsTopic(t *testing.T) {
	b := newBroker(t, "#")
	link := b.subscribeAs("t", "fast")
	b.subscribeAs("t", "slow")
	b.subscribeAs("other", "third")
	b.commit(nil, numbered(4, "%d@t")...)
	b.commit(b.takeFrom(1, link))
	ids, _ := b.state.Machine.MoveTargets("t", "fast", 0)
	query := fmt.Sprintf("subscription=%x", ids[0])
	wantStatus := func(topic string, want int) {
		if w := b.get(adminapi.Path("queues", topic, "previews") + "?" + query); w.Code != want {
			t.Errorf("%s: got %d %s, want %d", topic, w.Code, w.Body, want)
		}
	}
	b.grant("reader", command.PermBrowse|command.PermView, "#")
	b.wantListed("t", query, "[1 2 3]")
	if !b.wantListed("$history.t", "newest-first=true", "[]").Hidden {
		t.Error("a record was hidden without a word")
	}
	wantStatus("other", http.StatusNotFound)
	b.grant("reader", command.PermBrowse, "#")
	wantStatus("t", http.StatusForbidden)
}
