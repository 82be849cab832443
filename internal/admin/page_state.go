package admin

import (
	"net/http"
	"net/url"
	"reflect"
	"regexp/syntax"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// No entry is applied while a request reads the state. This file therefore reads as few items as the request allows.
// Filtering and sorting follow afterwards.

// stateList is a list of the admin API, and the ways to read it from the state.
type stateList[S, T any] struct {
	// key and tiebreak are as for writePage.
	key, tiebreak string
	// page returns a part of the list in its default order, and the length of the whole.
	page func(*state.View, state.Page, int64) ([]S, int)
	// narrow returns a function that reads at least the items that meet a condition, or nil if that takes all items.
	// narrow itself may be nil.
	narrow func(where string) func(*state.View, int64) []S
	// show is as for listVisible.
	show func(*S) (T, string)
}

// write responds with the page that r asks for.
func (l stateList[S, T]) write(a *api, w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	if !query.Has("where") && l.takesDefaultOrder(r) {
		return l.writeUnfiltered(a, w, r)
	}
	return listVisible(a, w, r, l.key, l.tiebreak, l.reader(query), l.show)
}

// takesDefaultOrder reports whether r asks for neither a search nor another order, and its caller may view all items.
func (l stateList[S, T]) takesDefaultOrder(r *http.Request) bool {
	query, who := r.URL.Query(), callerOf(r)
	order := query.Get("sort")
	return query.Get("search") == "" && (order == "" || order == l.tiebreak) &&
		who.canView(command.AnyWords) && who.canView(command.EventsPrefix+command.AnyWords) && who.canView(toCluster)
}

// writeUnfiltered reads only the requested page from the state, and responds with it.
func (l stateList[S, T]) writeUnfiltered(a *api, w http.ResponseWriter, r *http.Request) error {
	p, err := pageOf(r)
	if err != nil {
		return err
	}
	type page struct {
		items []S
		total int
	}
	found, err := read(a, r, func(v *state.View) (x page) {
		x.items, x.total = l.page(v, state.Page{Offset: p.offset, Limit: p.limit}, a.now().UnixMilli())
		return x
	})
	if err != nil {
		return err
	}
	items := showAll(found.items, func(x *S) T {
		item, _ := l.show(x)
		return item
	})
	return writeItems(w, r, p.answer(found.total), l.key, reflect.ValueOf(items), indexes(len(items)))
}

// reader returns the function that reads the items among which a query selects.
func (l stateList[S, T]) reader(query url.Values) func(*state.View, int64) []S {
	for _, where := range query["where"] {
		if l.narrow == nil {
			break
		}
		if read := l.narrow(where); read != nil {
			return read
		}
	}
	return func(v *state.View, now int64) []S {
		all, _ := l.page(v, state.WholeList, now)
		return all
	}
}

// byAddress returns a stateList.narrow for the conditions that give one of fields as an address.
func byAddress[S any](
	ofAddress func(*state.View, string, int64) []S, fields ...string,
) func(string) func(*state.View, int64) []S {
	return func(where string) func(*state.View, int64) []S {
		for _, field := range fields {
			if address, ok := strings.CutPrefix(where, field+"="); ok {
				return func(v *state.View, now int64) []S { return ofAddress(v, address, now) }
			}
		}
		return nil
	}
}

// listAddresses responds with a page of the queues and topics that the caller may view.
func listAddresses[T any](a *api, w http.ResponseWriter, r *http.Request, show func(*state.Watched) T) error {
	where, watchPage := r.URL.Query()["where"], (*state.View).WatchPage
	if len(where) > 0 && where[0] == "temporary=false" { // as the console asks
		where, watchPage = where[1:], (*state.View).WatchLastingPage
	}
	routing, onlyKind := map[string]command.Routing{
		"kind=" + adminapi.KindQueue: command.Anycast, "kind=" + adminapi.KindTopic: command.Multicast,
	}[strings.Join(where, " ")]
	l := stateList[state.Watched, T]{
		key: "queues", tiebreak: "name", narrow: byNamePrefix,
		page: func(v *state.View, p state.Page, now int64) ([]state.Watched, int) {
			return watchPage(v, routing, p, now)
		},
		show: func(q *state.Watched) (T, string) { return show(q), q.Name },
	}
	if (onlyKind || len(where) == 0) && l.takesDefaultOrder(r) {
		return l.writeUnfiltered(a, w, r)
	}
	return l.write(a, w, r)
}

// byNamePrefix is the stateList.narrow of addresses, for the conditions that fix how the name starts.
func byNamePrefix(where string) func(*state.View, int64) []state.Watched {
	prefix, fixed := strings.CutPrefix(where, "name=")
	if expression, ok := strings.CutPrefix(where, "name~"); ok {
		prefix, fixed = anchoredPrefix(expression)
	}
	if !fixed {
		return nil
	}
	return func(v *state.View, now int64) []state.Watched { return v.WatchPrefix(prefix, now) }
}

// anchoredPrefix returns the text that follows the ^ at the start of a regular expression, if it has such a text.
func anchoredPrefix(expression string) (prefix string, ok bool) {
	re, err := syntax.Parse(expression, syntax.Perl)
	if err != nil || re.Op != syntax.OpConcat || re.Sub[0].Op != syntax.OpBeginText {
		return "", false
	}
	text := re.Sub[1]
	return string(text.Rune), text.Op == syntax.OpLiteral && text.Flags&syntax.FoldCase == 0
}
