package adminapi

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"strconv"
)

// Listing is the request for a list of items of type T. Like a [Request], it is a value.
type Listing[T any] struct {
	request Request[Stream]
	key     string
}

// List is the answer to a Listing.
type List[T any] struct {
	// Items is never nil. Total also counts those beyond a [Limit].
	Items []T
	Total int
	// Unreachable has the members that could not be asked, for a list that covers all nodes. It is never nil.
	Unreachable []Unreachable
	// Reasons is that of [ProblemReasons], for a list of problems.
	Reasons []string
}

func listing[T any](path, key string) Listing[T] {
	return Listing[T]{request[Stream](http.MethodGet, path, nil), key}
}

// Key returns the JSON key of the items in an answer, such as queues.
func (l Listing[T]) Key() string { return l.key }

// With returns the listing with more query parameters, such as conditions.
func (l Listing[T]) With(parameters ...Parameter) Listing[T] {
	l.request = l.request.With(parameters...)
	return l
}

// Rows returns the listing with each item as the node has sent it, for output. Numbers become json.Number.
func (l Listing[T]) Rows() Listing[map[string]any] { return Listing[map[string]any](l) }

// FirstPage returns the request for the largest first page, as the node sends it.
func (l Listing[T]) FirstPage() Request[Stream] { return l.request.With(Limit(MaxPage)) }

// All returns the items of Do.
func (l Listing[T]) All(ctx context.Context, from Source) ([]T, error) {
	list, err := l.Do(ctx, from)
	return list.Items, err
}

// Do reads all pages, or only one if the listing has a [Limit]. With an error, it returns the zero List.
func (l Listing[T]) Do(ctx context.Context, from Source) (List[T], error) {
	first, isLimited := l.request, l.request.query.Has("limit")
	if !isLimited {
		first = l.FirstPage()
	}
	list := List[T]{Items: []T{}, Unreachable: []Unreachable{}}
	for r := first; ; {
		items, page, err := l.readPage(ctx, from, r)
		if err != nil {
			return List[T]{}, err
		}
		list.Items, list.Total, list.Reasons = append(list.Items, items...), page.Total, page.Reasons
		for _, u := range page.Unreachable {
			if !slices.ContainsFunc(list.Unreachable, func(x Unreachable) bool { return x.Node == u.Node }) {
				list.Unreachable = append(list.Unreachable, u)
			}
		}
		if page.Next == 0 || isLimited {
			return list, nil
		}
		r = first.With(Parameter{"offset", strconv.Itoa(page.Next)})
	}
}

// pageInfo is what a page has beside its items.
type pageInfo struct {
	Total, Next int
	Unreachable []Unreachable
	Reasons     []string
}

func (l Listing[T]) readPage(ctx context.Context, from Source, r Request[Stream]) ([]T, pageInfo, error) {
	// A struct type with the key in its tag lets the response be decoded in one pass.
	page := reflect.New(reflect.StructOf([]reflect.StructField{
		{Name: "PageInfo", Type: reflect.TypeFor[pageInfo](), Anonymous: true},
		{Name: "Items", Type: reflect.TypeFor[[]T](), Tag: reflect.StructTag("json:" + strconv.Quote(l.key))},
	}))
	err := from.Call(ctx, r.method, r.target(), nil, page.Interface())
	return page.Elem().Field(1).Interface().([]T), page.Elem().Field(0).Interface().(pageInfo), err
}
