package input

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
)

// JSON decodes one JSON value into the variable that into points to. Numbers of no known type become json.Number. It
// refuses unknown keys, text after the value, and half a surrogate pair, which encoding/json would replace.
func JSON(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return explainJSON(err, reflect.TypeOf(into).Elem())
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON object; remove it")
	}
	return checkEscapes(text)
}

// Show returns a value that JSON has decoded as short JSON text, for an error.
func Show(v any) string {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if e.Encode(v) != nil {
		return "this value"
	}
	return fmt.Sprintf("%.100s", strings.TrimSpace(text.String()))
}

// explainJSON rewords an error of encoding/json, whose own words name Go types.
func explainJSON(err error, target reflect.Type) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		subject := "the value"
		if wrong.Field != "" {
			subject = fmt.Sprintf("%.100q", wrong.Field)
		}
		got := strings.NewReplacer("array", "list", "bool", "boolean").Replace(wrong.Value)
		return fmt.Errorf("%s must be %s, not a JSON %.60s", subject, jsonForm(wrong.Type), got)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("not valid JSON at byte %d: %w", syntax.Offset, err)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return errors.New("the JSON value is incomplete")
	}
	if quoted, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		key, _ := strconv.Unquote(quoted)
		return fmt.Errorf("there is no key %.100q here; the keys are %s", key, outline(target))
	}
	return err
}

func jsonForm(t reflect.Type) string {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return jsonForm(t.Elem())
	case kind == reflect.Struct:
		return "an object with the keys " + outline(t)
	case kind == reflect.Map:
		return "an object"
	case kind == reflect.String, kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "a string"
	case kind == reflect.Slice:
		return "a list"
	case kind == reflect.Bool:
		return "true or false"
	case kind >= reflect.Uint && kind <= reflect.Uint64:
		return fmt.Sprintf("a whole number from 0 to %d", ^uint64(0)>>(64-t.Bits()))
	}
	return "a number"
}

// outline lists the JSON keys of a struct, with those of nested structs in braces.
func outline(t reflect.Type) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return ""
	}
	var keys []string
	for _, field := range reflect.VisibleFields(t) {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if key == "" || key == "-" {
			continue
		}
		if inner := outline(field.Type); inner != "" {
			key += " {" + inner + "}"
		}
		keys = append(keys, key)
	}
	return strings.Join(keys, ", ")
}

// checkEscapes finds half a surrogate pair in valid JSON.
func checkEscapes(text []byte) error {
	next := func() rune { // consumes an escape; 0 unless it is \uXXXX
		if !bytes.HasPrefix(text, []byte(`\u`)) {
			text = text[min(2, len(text)):]
			return 0
		}
		n, _ := strconv.ParseUint(string(text[2:6]), 16, 16) // the decoder has checked it
		text = text[6:]
		return rune(n)
	}
	for {
		at := bytes.IndexByte(text, '\\')
		if at < 0 {
			return nil
		}
		text = text[at:]
		if r := next(); utf16.IsSurrogate(r) && utf16.DecodeRune(r, next()) == unicode.ReplacementChar {
			return fmt.Errorf(`the escape \u%04x is half a character; write the whole character in UTF-8`, r)
		}
	}
}
