package oncemq

import (
	"fmt"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message"
)

// toValue converts v to the types of package message.
func toValue(v any, depth int) (any, error) {
	if depth >= message.MaxDepth-2 {
		return nil, fmt.Errorf("oncemq: the value is nested more than %d levels deep", message.MaxDepth-2)
	}
	switch x := v.(type) {
	case nil, bool, int8, int16, int32, int64, uint8, uint16, uint32, uint64, float32, float64, []byte:
		return v, nil
	case string:
		return v, checkText(x)
	case int:
		return int64(x), nil
	case uint:
		return uint64(x), nil
	case time.Time:
		return message.Timestamp(x.UnixMilli()), checkTime(x)
	case Symbol:
		return message.Symbol(x), checkSymbol(string(x))
	case UUID:
		return message.UUID(x), nil
	case []any:
		list := make(message.List, len(x))
		for i := range x {
			var err error
			if list[i], err = toValue(x[i], depth+1); err != nil {
				return nil, err
			}
		}
		return list, nil
	case map[string]any:
		return toSortedMap(x, false, depth)
	case map[any]any:
		return toUnsortedMap(x, depth)
	}
	return nil, fmt.Errorf("oncemq: cannot send a value of type %T: see Message for the supported types", v)
}

// checkText refuses a string that is not UTF-8. It would arrive altered, so two different IDs could become
// equal.
func checkText(s string) error {
	if !utf8.ValidString(s) {
		return fmt.Errorf("oncemq: %.80q is not UTF-8: send it as []byte", s)
	}
	return nil
}

// checkTime refuses a time that does not fit into a 64-bit number of milliseconds.
func checkTime(t time.Time) error {
	if s := t.Unix(); s <= math.MinInt64/1000 || s >= math.MaxInt64/1000 {
		return fmt.Errorf("oncemq: the year %d is out of range for a timestamp", t.Year())
	}
	return nil
}

// checkSymbol refuses a symbol that isn't ASCII.
func checkSymbol(s string) error {
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf {
			return fmt.Errorf("oncemq: invalid symbol %.80q: want ASCII", s)
		}
	}
	return nil
}

// toMap converts m to an AMQP map. Its keys are symbols, as annotations require, or else strings.
func toMap(m map[string]any, symbols bool) (message.Map, error) {
	return toSortedMap(m, symbols, 0)
}

// toSortedMap converts m with its keys in order, so that equal messages have equal encodings.
func toSortedMap(m map[string]any, symbols bool, depth int) (message.Map, error) {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	out := make(message.Map, 0, len(m)+1)
	check := checkText
	if symbols {
		check = checkSymbol
	}
	for _, k := range keys {
		v, err := toValue(m[k], depth+1)
		if err == nil {
			err = check(k)
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", k, err)
		}
		p := message.Pair{Key: k, Value: v}
		if symbols {
			p.Key = message.Symbol(k)
		}
		out = append(out, p)
	}
	return out, nil
}

func toUnsortedMap(m map[any]any, depth int) (message.Map, error) {
	out := make(message.Map, 0, len(m))
	seen := make(map[any]bool, len(m))
	for k, v := range m {
		key, err := toValue(k, depth+1)
		if err != nil {
			return nil, err
		}
		if seen[key] { // such as int(1) and int64(1): one entry would be lost
			return nil, fmt.Errorf("oncemq: two keys of a map are both sent as %T %v", key, key)
		}
		seen[key] = true
		value, err := toValue(v, depth+1)
		if err != nil {
			return nil, err
		}
		out = append(out, message.Pair{Key: key, Value: value})
	}
	return out, nil
}

// fromValue converts a decoded value to the types that Message documents. Other types become the nearest one: a
// described value becomes its value, an array a []any, a char a string, and a decimal its bytes.
func fromValue(v any) any {
	switch x := v.(type) {
	case message.Symbol:
		return Symbol(x)
	case message.UUID:
		return UUID(x)
	case message.Timestamp:
		return time.UnixMilli(int64(x))
	case message.Char:
		return string(rune(x))
	case message.List:
		return fromList(x)
	case message.Array:
		return fromList(x.Items)
	case *message.Described:
		return fromValue(x.Value)
	case message.Decimal32:
		return x[:]
	case message.Decimal64:
		return x[:]
	case message.Decimal128:
		return x[:]
	case message.Map:
		if len(x) == 0 {
			return map[string]any{}
		}
		if m := fromMap(x); len(m) == len(x) {
			return m
		}
		m := make(map[any]any, len(x))
		for _, p := range x {
			if k := fromValue(p.Key); hashable(k) {
				m[k] = fromValue(p.Value)
			}
		}
		return m
	}
	return v
}

func fromList(list []any) []any {
	out := make([]any, len(list))
	for i, v := range list {
		out[i] = fromValue(v)
	}
	return out
}

// fromMap converts the entries whose keys are strings or symbols. It returns nil for an empty map.
func fromMap(m message.Map) map[string]any {
	if len(m) == 0 {
		return nil
	}
	out := make(map[string]any, len(m))
	for _, p := range m {
		switch k := p.Key.(type) {
		case string:
			out[k] = fromValue(p.Value)
		case message.Symbol:
			out[string(k)] = fromValue(p.Value)
		}
	}
	return out
}

// hashable reports whether k can be a key of a Go map.
func hashable(k any) bool {
	switch k.(type) {
	case []byte, []any, map[string]any, map[any]any:
		return false
	}
	return true
}
