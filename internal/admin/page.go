package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// writePage responds with a page of all, under key, according to the request's where, search, sort, limit,
// offset and fields. Items that sort equally are ordered by the field tiebreak, or keep their order if tiebreak
// is empty. It takes ownership of all.
func writePage[T any](w http.ResponseWriter, r *http.Request, key, tiebreak string, all []T) error {
	return writePageWith(w, r, key, tiebreak, all, nil)
}

// writePageWith is writePage with additional keys in the response.
func writePageWith[T any](w http.ResponseWriter, r *http.Request, key, tiebreak string, all []T, more object) error {
	p, err := pageOf(r)
	if err != nil {
		return err
	}
	order, err := arrange(reflect.ValueOf(all), r.URL.Query(), tiebreak)
	if err != nil {
		return badRequest(err)
	}
	answer := p.answer(len(order))
	maps.Copy(answer, more)
	order = order[min(p.offset, len(order)):]
	return writeItems(w, r, answer, key, reflect.ValueOf(all), order[:min(p.limit, len(order))])
}

// pageRange is the part of a list that a request asks for.
type pageRange struct{ offset, limit int }

// pageOf reads a request's offset and limit.
func pageOf(r *http.Request) (p pageRange, err error) {
	query := r.URL.Query()
	limit, err := strconv.Atoi(cmp.Or(query.Get("limit"), "1000"))
	offset, err2 := strconv.Atoi(cmp.Or(query.Get("offset"), "0"))
	if err != nil || err2 != nil || limit < 1 || limit > adminapi.MaxPage || offset < 0 {
		return p, badRequest(fmt.Errorf("limit must be 1 to %d, and offset 0 or more", adminapi.MaxPage))
	}
	return pageRange{offset, limit}, nil
}

// answer returns the keys of the response that place the page in a list of total items.
func (p pageRange) answer(total int) object {
	answer := object{"total": total}
	if total-p.offset > p.limit {
		answer["next"] = p.offset + p.limit
	}
	return answer
}

// writeItems responds with answer, and under key with the request's fields of the items at the given indexes.
func writeItems(
	w http.ResponseWriter, r *http.Request, answer object, key string, items reflect.Value, order []int,
) error {
	var err error
	if answer[key], err = project(items, order, r.URL.Query().Get("fields")); err != nil {
		return badRequest(fmt.Errorf("fields: %w", err))
	}
	return writeTagged(w, r, answer)
}

// indexes returns the numbers from 0 to n-1.
func indexes(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

// project returns the items at the given indexes, with only the fields in the comma-separated list names. If
// names is empty, they keep all fields.
func project(items reflect.Value, order []int, names string) (any, error) {
	if names == "" {
		return showAll(order, func(at *int) any { return items.Index(*at).Addr().Interface() }), nil
	}
	// The JSON is built by hand, because a struct type for each choice of fields would never be freed.
	chosen, paths := slices.Compact(slices.Sorted(strings.SplitSeq(names, ","))), [][]int{}
	for _, name := range chosen {
		f, err := field(items, name)
		if err != nil {
			return nil, err
		}
		paths = append(paths, f.Index)
	}
	b := []byte{'['}
	for _, at := range order {
		before := byte('{')
		for i, name := range chosen {
			b, before = append(append(append(b, before, '"'), name...), '"', ':'), ','
			if v := items.Index(at).FieldByIndex(paths[i]); v.CanUint() {
				b = strconv.AppendUint(b, v.Uint(), 10)
			} else {
				b = append(b, encode(v.Addr().Interface())...)
			}
		}
		b = append(b, '}', ',')
	}
	return json.RawMessage(append(bytes.TrimSuffix(b, []byte{','}), ']')), nil
}

// field returns the items' field with the given JSON name.
func field(items reflect.Value, name string) (reflect.StructField, error) {
	fields := adminapi.JSONFields(items.Type().Elem())
	f, ok := fields[name]
	if !ok {
		return f, fmt.Errorf("there is no field %.100q; the fields are %s",
			name, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
	}
	return f, nil
}

// arrange filters and sorts the items, and returns their indexes.
func arrange(items reflect.Value, query url.Values, tiebreak string) ([]int, error) {
	order := indexes(items.Len())
	for _, where := range query["where"] {
		fits, err := condition(items, where)
		if err != nil {
			return nil, fmt.Errorf("where %.100q: %w", where, err)
		}
		order = slices.DeleteFunc(order, func(i int) bool { return !fits(i) })
	}
	if text := query.Get("search"); text != "" {
		has := search(items, text)
		order = slices.DeleteFunc(order, func(i int) bool { return !has(i) })
	}
	name, down := strings.CutPrefix(query.Get("sort"), "-")
	by, _, err := column(items, name)
	if err != nil {
		return nil, fmt.Errorf("sort: %w", err)
	}
	then, _, err := column(items, tiebreak)
	slices.SortFunc(order, func(i, j int) int {
		switch c := by[i].compare(by[j]); {
		case c == 0:
			return cmp.Or(then[i].compare(then[j]), i-j)
		case down:
			return -c
		default:
			return c
		}
	})
	return order, err
}

// cell is a field's value in a form that can be compared.
type cell struct {
	number float64
	text   string
}

func (c cell) compare(d cell) int {
	return cmp.Or(cmp.Compare(c.number, d.number), strings.Compare(c.text, d.text))
}

// column returns one field of all items. If name is empty, all cells are equal.
func column(items reflect.Value, name string) (cells []cell, numeric bool, err error) {
	cells = make([]cell, items.Len())
	if name == "" {
		return cells, false, nil
	}
	f, err := field(items, name)
	if err != nil {
		return nil, false, err
	}
	for i := range cells {
		switch v := items.Index(i).FieldByIndex(f.Index); {
		case v.CanUint():
			cells[i].number = float64(v.Uint())
		case v.CanInt():
			cells[i].number = float64(v.Int())
		case v.CanFloat():
			cells[i].number = v.Float()
		case v.Kind() == reflect.String:
			cells[i].text = v.String()
		case v.Type() == reflect.TypeFor[time.Time]():
			cells[i].text = v.Interface().(time.Time).Format(time.RFC3339)
		default:
			cells[i].text = fmt.Sprint(v)
		}
	}
	zero := reflect.Zero(f.Type)
	return cells, zero.CanUint() || zero.CanInt() || zero.CanFloat(), nil
}

var conditionForm = regexp.MustCompile(`^ *([\w-]+) *(!=|[=<>~])(.*)$`)

// condition parses a where parameter into a predicate on an item's index.
func condition(items reflect.Value, where string) (func(int) bool, error) {
	m := conditionForm.FindStringSubmatch(where)
	if m == nil {
		return nil, fmt.Errorf("want %s", parameterDocs["where"])
	}
	cells, numeric, err := column(items, m[1])
	want := cell{text: m[3]}
	if f, _ := field(items, m[1]); err == nil && f.Type.Kind() == reflect.Bool {
		want.text = strings.NewReplacer("yes", "true", "no", "false").Replace(m[3]) // as tables print them
	}
	switch {
	case err != nil:
	case numeric && m[2] == "~":
		err = fmt.Errorf("%s is a number", m[1])
	case numeric:
		want = cell{}
		want.number, err = conditionNumber(m[1], m[3])
	case m[2] == "~":
		re, err := regexp.Compile(m[3])
		return func(i int) bool { return re.MatchString(cells[i].text) }, err
	}
	sign := map[string]int{"<": -1, ">": 1}[m[2]]
	return func(i int) bool { return (cells[i].compare(want) == sign) != (m[2] == "!=") }, err
}
