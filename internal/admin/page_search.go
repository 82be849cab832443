package admin

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// search returns a predicate that reports whether the item at an index contains text, ignoring case. It looks
// in fields that are strings, lists of strings or maps. A text with wildcards also finds the names that it matches.
func search(items reflect.Value, text string) func(int) bool {
	text = strings.ToLower(strings.TrimSpace(text))
	isPattern := pattern.HasWildcard(text)
	var paths [][]int
	for name, f := range adminapi.JSONFields(items.Type().Elem()) {
		kind := f.Type.Kind()
		// Every address has the kind "queue" or "topic", which would make a search for those words useless.
		if name != "kind" && (kind == reflect.String || kind == reflect.Map || f.Type == reflect.TypeFor[[]string]()) {
			paths = append(paths, f.Index)
		}
	}
	return func(i int) bool {
		for _, path := range paths {
			v := items.Index(i).FieldByIndex(path)
			value := v.String()
			if v.Kind() != reflect.String {
				value = strings.TrimPrefix(fmt.Sprint(v), "map")
			}
			value = strings.ToLower(value)
			if strings.Contains(value, text) || (isPattern && pattern.Match(text, value)) {
				return true
			}
		}
		return false
	}
}
