package export

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message"
)

// errValue reports an AMQP value that is invalid in a line.
var errValue = errors.New("oncemq: invalid AMQP value")

// maxExactInteger is the largest integer that every JSON reader handles exactly. Larger ones are written as
// strings.
const maxExactInteger = 1 << 53

// typed converts an AMQP value to its JSON form. Null, booleans and strings map directly. Any other value
// becomes an object whose only key is the type name.
func typed(v any) any {
	is := func(name string, v any) any { return map[string]any{name: v} }
	switch x := v.(type) {
	case nil, bool, string:
		return x
	case message.Symbol:
		return is("symbol", string(x))
	case []byte:
		return is("binary", base64.StdEncoding.EncodeToString(x))
	case float32:
		return is("float", floatToJSON(float64(x), 32, uint64(math.Float32bits(x))))
	case float64:
		return is("double", floatToJSON(x, 64, math.Float64bits(x)))
	case message.UUID:
		return is("uuid", hex.EncodeToString(x[:]))
	case message.Decimal32:
		return is("decimal32", hex.EncodeToString(x[:]))
	case message.Decimal64:
		return is("decimal64", hex.EncodeToString(x[:]))
	case message.Decimal128:
		return is("decimal128", hex.EncodeToString(x[:]))
	case message.List:
		return is("list", typedList(x))
	case message.Map:
		return is("map", typedMap(x))
	case message.Array:
		return is("array", map[string]any{"type": fmt.Sprintf("%02x", uint8(x.Type)), "descriptor": typed(x.Descriptor), "items": typedList(x.Items)})
	case *message.Described:
		return is("described", []any{typed(x.Descriptor), typed(x.Value)})
	}
	return typedInteger(v)
}

// integers describes the integer types by name: their width, signedness and conversion to a Go value.
var integers = map[string]struct {
	bits   int
	signed bool
	of     func(i int64, u uint64) any
}{
	"ubyte":     {8, false, func(_ int64, u uint64) any { return uint8(u) }},
	"ushort":    {16, false, func(_ int64, u uint64) any { return uint16(u) }},
	"uint":      {32, false, func(_ int64, u uint64) any { return uint32(u) }},
	"ulong":     {64, false, func(_ int64, u uint64) any { return u }},
	"byte":      {8, true, func(i int64, _ uint64) any { return int8(i) }},
	"short":     {16, true, func(i int64, _ uint64) any { return int16(i) }},
	"int":       {32, true, func(i int64, _ uint64) any { return int32(i) }},
	"long":      {64, true, func(i int64, _ uint64) any { return i }},
	"char":      {32, true, func(i int64, _ uint64) any { return message.Char(i) }},
	"timestamp": {64, true, func(i int64, _ uint64) any { return message.Timestamp(i) }},
}

func typedInteger(v any) any {
	name := ""
	text := fmt.Sprint(v)
	small := true
	switch x := v.(type) {
	case uint8:
		name = "ubyte"
	case uint16:
		name = "ushort"
	case uint32:
		name = "uint"
	case uint64:
		name, small = "ulong", x <= maxExactInteger
	case int8:
		name = "byte"
	case int16:
		name = "short"
	case int32:
		name = "int"
	case int64:
		name, small = "long", x <= maxExactInteger && x >= -maxExactInteger
	case message.Char:
		name, text = "char", fmt.Sprint(int32(x))
	case message.Timestamp:
		name = "timestamp"
		text = fmt.Sprint(int64(x))
		small = x <= maxExactInteger && x >= -maxExactInteger
	default: // a type added to the decoder later; the line then includes the wire format
		return map[string]any{"unknown": text}
	}
	if small {
		return map[string]any{name: json.Number(text)}
	}
	return map[string]any{name: text}
}

// floatToJSON returns f as a JSON number, or its bits in hexadecimal if it is NaN or infinite.
func floatToJSON(f float64, bits int, raw uint64) any {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return fmt.Sprintf("%0*x", bits/4, raw)
	}
	return json.Number(strconv.FormatFloat(f, 'g', -1, bits))
}

func typedList(l []any) []any {
	all := make([]any, len(l))
	for i := range l {
		all[i] = typed(l[i])
	}
	return all
}

func typedMap(m message.Map) [][2]any {
	all := make([][2]any, len(m))
	for i := range m {
		all[i] = [2]any{typed(m[i].Key), typed(m[i].Value)}
	}
	return all
}

// untyped is the inverse of typed. Numbers in v must be json.Number.
func untyped(v any) (any, error) {
	switch x := v.(type) {
	case nil, bool, string:
		return x, nil
	case map[string]any:
		if len(x) == 1 {
			for name, inner := range x {
				return ofType(name, inner)
			}
		}
	}
	return nil, fmt.Errorf(`%w: %s; allowed: null, true, false, "text", and {"TYPE": ...}, such as {"int": 5}`,
		errValue, input.Show(v))
}

// ofType reads a value of a named type.
func ofType(name string, v any) (any, error) {
	if of, ok := integers[name]; ok {
		i, u, err := untypedInteger(v, of.bits, of.signed)
		return of.of(i, u), invalidValue(name, v, err)
	}
	switch name {
	case "list":
		l, err := untypedList(v)
		return message.List(l), err
	case "map":
		return untypedMap(v)
	case "array":
		return untypedArray(v)
	case "described":
		l, err := untypedList(v)
		if err == nil && len(l) != 2 {
			err = errValue
		}
		if err != nil {
			return nil, invalidValue(name, v, err)
		}
		return &message.Described{Descriptor: l[0], Value: l[1]}, nil
	case "float", "double":
		return untypedReal(name, v)
	}
	text, ok := v.(string)
	if !ok {
		return nil, invalidValue(name, v, errValue)
	}
	return ofText(name, text)
}

// untypedInteger reads a number, or a string with one. It returns it as i if it is signed, and otherwise as u.
func untypedInteger(v any, bits int, signed bool) (i int64, u uint64, err error) {
	digits, negative := strings.CutPrefix(input.Clean(fmt.Sprint(v)), "-")
	if u, err = strconv.ParseUint(digits, 10, 64); err != nil {
		u, err = input.Number(digits)
	}
	most, least := ^uint64(0)>>(64-bits), uint64(0)
	if signed {
		most, least = most>>1, most>>1+1
	}
	outOfRange := (negative && u > least) || (!negative && u > most)
	if err == nil && outOfRange {
		err = fmt.Errorf("it must be from %d to %d", -int64(least), most)
	}
	i = int64(u)
	if negative {
		i = -i
	}
	return i, u, err
}

// ofText reads a value that is written as a string.
func ofText(name, text string) (any, error) {
	fixed := func(into []byte) error {
		b, err := hex.DecodeString(text)
		if (err == nil && copy(into, b) != len(b)) || len(b) != len(into) {
			err = errValue
		}
		return invalidValue(name, text, err)
	}
	switch name {
	case "symbol":
		return message.Symbol(text), nil
	case "binary":
		b, err := base64.StdEncoding.DecodeString(text)
		return b, invalidValue(name, text, err)
	case "uuid":
		var x message.UUID
		err := fixed(x[:])
		return x, err
	case "decimal32":
		var x message.Decimal32
		err := fixed(x[:])
		return x, err
	case "decimal64":
		var x message.Decimal64
		err := fixed(x[:])
		return x, err
	case "decimal128":
		var x message.Decimal128
		err := fixed(x[:])
		return x, err
	}
	return nil, fmt.Errorf(`%w: there is no type %.40q; write a JSON body as a string, or a map as `+
		`{"map":[["key","value"]]}`, errValue, name)
}

func untypedReal(name string, v any) (any, error) {
	bits := 64
	if name == "float" {
		bits = 32
	}
	var f float64
	var raw uint64
	var err error
	// A string has the bits in hexadecimal, or else it is a number in quotes.
	if text, ok := v.(string); ok && len(text) == bits/4 && strings.Trim(text, "0123456789abcdefABCDEF") == "" {
		raw, err = strconv.ParseUint(text, 16, bits)
		if bits == 32 {
			return math.Float32frombits(uint32(raw)), invalidValue(name, v, err)
		}
		return math.Float64frombits(raw), invalidValue(name, v, err)
	}
	f, err = strconv.ParseFloat(input.Trim(fmt.Sprint(v)), bits)
	if bits == 32 {
		return float32(f), invalidValue(name, v, err)
	}
	return f, invalidValue(name, v, err)
}

func untypedList(v any) ([]any, error) {
	l, ok := v.([]any)
	if !ok {
		return nil, invalidValue("list", v, errValue)
	}
	all := make([]any, len(l))
	var err error
	for i := range l {
		if all[i], err = untyped(l[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func untypedMap(v any) (message.Map, error) {
	l, ok := v.([]any)
	if !ok {
		return nil, invalidValue("map", v, errValue)
	}
	m := make(message.Map, len(l))
	for i := range l {
		pair, err := untypedList(l[i])
		if raw, _ := l[i].([]any); len(raw) != 2 {
			return nil, invalidValue("map", l[i], errValue)
		} else if err != nil {
			return nil, err
		}
		m[i] = message.Pair{Key: pair[0], Value: pair[1]}
	}
	return m, nil
}

func untypedArray(v any) (any, error) {
	o, _ := v.(map[string]any)
	kind, err := strconv.ParseUint(fmt.Sprint(o["type"]), 16, 8)
	if err != nil {
		return nil, invalidValue("array", v, err)
	}
	descriptor, err := untyped(o["descriptor"])
	if err != nil {
		return nil, err
	}
	items, err := untypedList(o["items"])
	return message.Array{Type: message.Type(kind), Descriptor: descriptor, Items: items}, err
}

// invalidValue returns an error that explains why v is not a valid value of the named type, or nil if err is
// nil.
func invalidValue(name string, v any, err error) error {
	if err == nil {
		return nil
	}
	if number, ok := errors.AsType[*strconv.NumError](err); ok {
		err = number.Err
	}
	if !errors.Is(err, errValue) {
		return fmt.Errorf("%w: %s is not a valid %s: %w", errValue, input.Show(v), name, err)
	}
	remedy := ""
	if name == "map" {
		remedy = `; write a list of pairs, such as [["key","value"],["n",{"int":5}]]`
	}
	return fmt.Errorf("%w: %s is not a valid %s%s", errValue, input.Show(v), name, remedy)
}
