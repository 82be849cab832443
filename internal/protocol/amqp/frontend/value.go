package frontend

import (
	"math"
	"strconv"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A client's language determines which AMQP types it sends: JavaScript has doubles, JMS properties are often
// strings, and a Python string may become a symbol or a binary. These readers accept any type that holds the
// value unambiguously. Their callers refuse other types instead of treating them as absent.

// integerOf reads a whole number: any integer type that fits, a timestamp, a float, or a decimal string. A float is
// rounded.
func integerOf(v any) (int64, bool) {
	switch x := v.(type) {
	case int8:
		return int64(x), true
	case int16:
		return int64(x), true
	case int32:
		return int64(x), true
	case int64:
		return x, true
	case uint8:
		return int64(x), true
	case uint16:
		return int64(x), true
	case uint32:
		return int64(x), true
	case uint64:
		return int64(x), x <= math.MaxInt64
	case message.Timestamp:
		return int64(x), true
	case float32:
		return integerOf(float64(x))
	case float64:
		return int64(math.Round(x)), math.Abs(x) < 1<<62 // false for NaN
	case string:
		n, err := strconv.ParseInt(x, 10, 64)
		return n, err == nil
	}
	return 0, false
}

// unsigned is integerOf for a number that cannot be negative.
func unsigned(v any) (uint64, bool) {
	if x, ok := v.(uint64); ok {
		return x, true
	}
	if n, ok := integerOf(v); ok && n >= 0 {
		return uint64(n), true
	}
	return 0, false
}

// stringOf reads a string, a symbol or a binary.
func stringOf(v any) (string, bool) {
	switch x := v.(type) {
	case string:
		return x, true
	case message.Symbol:
		return string(x), true
	case []byte:
		return string(x), true
	}
	return "", false
}

// flagOf reads the key of a map as a boolean, or as the text "true" or "false". An absent key and null give unset.
func flagOf(m message.Map, key string, unset bool) (bool, *amqp.Error) {
	v, _ := m.Lookup(key)
	switch text, _ := stringOf(v); {
	case v == nil:
		return unset, nil
	case text == "true", text == "false":
		return text == "true", nil
	}
	if flag, ok := v.(bool); ok {
		return flag, nil
	}
	return false, refuse(amqp.ErrCondInvalidField, key+" must be true or false")
}
