package admin

import (
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// listAddresses responds with a page of the queues and topics that the caller may view. It reads only that page from
// the state, unless a filter, an order or the caller's permissions require a look at each address.
func listAddresses[T any](a *api, w http.ResponseWriter, r *http.Request, show func(*state.Watched) T) {
	routing, plain := plainListing(r.URL.Query())
	who := callerOf(r)
	if !plain || !who.canView(command.AnyWords) || !who.canView(command.EventsPrefix+command.AnyWords) {
		listVisible(a, w, r, "queues", "name", (*state.View).WatchAll,
			func(q *state.Watched) (T, string) { return show(q), q.Name })
		return
	}
	p, ok := pageOf(w, r)
	if !ok {
		return
	}
	type page struct {
		items []state.Watched
		total int
	}
	found, ok := read(a, w, r, func(v *state.View) (x page) {
		x.items, x.total = v.WatchPage(routing, p.offset, p.limit, a.now().UnixMilli())
		return x
	})
	if ok {
		items := showAll(found.items, show)
		writeItems(w, r, p.answer(found.total), "queues", reflect.ValueOf(items), indexes(len(items)))
	}
}

// plainListing reports whether a query asks for all queues, all topics or both, in the order of their names.
func plainListing(query url.Values) (routing command.Routing, ok bool) {
	routing, ok = map[string]command.Routing{
		"": command.AnyRouting, "kind=" + KindQueue: command.Anycast, "kind=" + KindTopic: command.Multicast,
	}[strings.Join(query["where"], " ")]
	if routing == command.AnyRouting && query.Has("where") { // an empty condition is an error
		return routing, false
	}
	order := query.Get("sort")
	return routing, ok && query.Get("search") == "" && (order == "" || order == "name")
}

// narrowed returns the function that reads a list from the state. That is all, unless one of the request's conditions
// names the address in field. It then reads only the items of that address, with ofAddress.
func narrowed[S any](
	r *http.Request, field string, all func(*state.View, int64) []S, ofAddress func(*state.View, string, int64) []S,
) func(*state.View, int64) []S {
	for _, where := range r.URL.Query()["where"] {
		if address, ok := strings.CutPrefix(where, field+"="); ok {
			return func(v *state.View, now int64) []S { return ofAddress(v, address, now) }
		}
	}
	return all
}
