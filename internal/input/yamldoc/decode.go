package yamldoc

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
)

// MaxFaults is the number of faults after which the reading of a document stops.
const MaxFaults = 20

// Decode stores the value in the variable that into points to, and joins the faults that it finds.
//
// A struct field's key is the name in its yaml or json tag, or else its own name in lower case; other keys are
// refused. Numbers are read by input.Number, or by input.Size if their key contains "bytes"; a rate may end in /s.
// A variable of type any gets the text of a single value. An empty value leaves the variable as it is. Decode panics
// on other kinds of variable than structs, maps, slices, strings, booleans and unsigned integers.
func (n Node) Decode(into any) error {
	var d decoder
	d.decode(n, "the file", reflect.ValueOf(into).Elem())
	return errors.Join(d.faults...)
}

type decoder struct{ faults []error }

func (d *decoder) fault(line int, format string, args ...any) {
	if len(d.faults) < MaxFaults {
		d.faults = append(d.faults, input.AtLine(line, fmt.Errorf(format, args...)))
	}
}

// decode stores n, which is the value of key, in v.
func (d *decoder) decode(n Node, key string, v reflect.Value) {
	switch kind := v.Kind(); {
	case n.IsEmpty() || len(d.faults) == MaxFaults:
	case kind == reflect.Struct:
		d.fields(n, key, v)
	case kind == reflect.Map:
		d.mapping(n, key, v)
	case kind == reflect.Slice:
		d.list(n, key, v)
	default:
		if text, ok := n.Text(); !ok && kind == reflect.String {
			d.fault(n.Line(), "%s takes a single value, not %s; put text such as JSON in quotes", name(key), n.describe())
		} else if !ok {
			d.fault(n.Line(), "%s takes a single value, not %s", name(key), n.describe())
		} else if err := setScalar(text, key, v); err != nil {
			d.fault(n.Line(), "%s %.60q: %w", name(key), text, err)
		}
	}
}

// name returns a key for an error, in quotes if it has special characters.
func name(key string) string {
	if quoted := fmt.Sprintf("%.100q", key); quoted != `"`+key+`"` {
		return quoted
	}
	return key
}

func (d *decoder) mapping(n Node, key string, v reflect.Value) {
	entries, ok := n.Entries()
	if !ok {
		d.fault(n.Line(), "%s takes indented lines of NAME: VALUE, not %s", name(key), n.describe())
		return
	}
	v.Set(reflect.MakeMapWithSize(v.Type(), len(entries)))
	for _, e := range entries {
		value := reflect.New(v.Type().Elem()).Elem()
		d.decode(e.Value, e.Key, value)
		v.SetMapIndex(reflect.ValueOf(e.Key), value)
	}
}

func (d *decoder) fields(n Node, key string, v reflect.Value) {
	var keys []string
	var fields []reflect.Value
	for _, field := range reflect.VisibleFields(v.Type()) {
		tag, _, _ := strings.Cut(cmp.Or(field.Tag.Get("yaml"), field.Tag.Get("json")), ",")
		if field.IsExported() && !field.Anonymous && tag != "-" {
			keys = append(keys, cmp.Or(tag, strings.ToLower(field.Name)))
			fields = append(fields, v.FieldByIndex(field.Index))
		}
	}
	entries, ok := n.Entries()
	if !ok {
		d.fault(n.Line(), "%s takes lines of NAME: VALUE with the names %s, not %s",
			name(key), strings.Join(keys, ", "), n.describe())
	}
	for _, e := range entries {
		if at := slices.Index(keys, e.Key); at >= 0 {
			d.decode(e.Value, e.Key, fields[at])
		} else {
			d.fault(e.Line, "there is no key %.100q here%s", e.Key,
				cmp.Or(input.DidYouMean(e.Key, keys), "; the keys are "+strings.Join(keys, ", ")))
		}
	}
}

func (d *decoder) list(n Node, key string, v reflect.Value) {
	const form = `%s is a list of names, such as [a, b] or lines of "- a"; it cannot have %s`
	items, ok := n.Items()
	if !ok {
		d.fault(n.Line(), `%s is a list of names, such as [a, b] or lines of "- a", not %s`, name(key), n.describe())
	}
	for _, item := range items {
		text, single := item.Text()
		switch {
		case !single && v.Type().Elem().Kind() == reflect.String:
			d.fault(item.Line(), form, name(key), item.describe())
		case item.IsEmpty() && text != "":
			d.fault(item.Line(), "%s means no value in YAML; put it in quotes if it is a name", text)
		case !item.IsEmpty():
			value := reflect.New(v.Type().Elem()).Elem()
			d.decode(item, key, value)
			v.Set(reflect.Append(v, value))
		}
	}
}

func setScalar(text, key string, v reflect.Value) error {
	switch kind := v.Kind(); {
	case kind == reflect.String:
		v.SetString(text)
	case kind == reflect.Interface:
		v.Set(reflect.ValueOf(text))
	case kind == reflect.Bool:
		on, err := input.Bool(text)
		v.SetBool(on)
		return err
	default:
		if strings.HasSuffix(key, "-rate") {
			text = strings.TrimSuffix(text, "/s")
		}
		n, err := input.Number(text)
		if strings.Contains(key, "bytes") {
			var size int64
			size, err = input.Size(text)
			n = uint64(size)
		}
		if v.OverflowUint(n) {
			return fmt.Errorf("too large; write at most %d", ^uint64(0)>>(64-v.Type().Bits()))
		}
		v.SetUint(n)
		return err
	}
	return nil
}
