package selector

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
)

// The bytes are part of the stored format.
func TestKeyHoldsOnlyEqualitiesThatEveryMatchSatisfies(t *testing.T) {
	const a1, none = "01400161/023ff0000000000000", "/"
	for text, want := range map[string]string{
		"a = 1":                              a1,
		"1.0 = a":                            a1,
		"b > 2 AND (c IS NULL AND a = 1)":    a1,
		"(b = 1 OR b = 2) AND a = 1":         a1,
		"a = 1 AND b + 1 = 2 AND NOT c = 1":  a1,
		"a = 1 AND a = 2":                    a1,
		"a = -0.0":                           "01400161/020000000000000000",
		"b = TRUE AND JMSCorrelationID = ''": "0224400162/030001",
		"a = 1 OR b = 1":                     none,
		"a = 1 AND b = 1 OR c = 1":           none,
		"NOT (a = 1 AND b = 1)":              none,
		"(a = 1) = FALSE":                    none,
		"a = b AND a = b + 1 AND 1 = 1":      none,
		"JMSXDeliveryCount = 1":              none,
		`"m.x" = 1`:                          none,
	} {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if fields, values := s.Key(); fmt.Sprintf("%x/%x", fields, values) != want {
			t.Errorf("%s: got %x/%x, want %s", text, fields, values, want)
		}
	}
}

// The bytes are part of the stored format.
func TestListKeyHoldsTheFirstShortListThatEveryMatchSatisfies(t *testing.T) {
	const axy, none = "01400161/[030178 030179]", "/[]"
	long := "b IN (0"
	for n := range maxListed {
		long += fmt.Sprint(", ", n+1)
	}
	long += ")"
	for text, want := range map[string]string{
		"a IN ('y', 'x')":                          axy,
		"c > 1 AND a IN ('x', 'y') AND b IN ('z')": axy,
		long + " AND a IN ('x', 'y')":              axy,
		"a IN (1)":                                 "01400161/[023ff0000000000000]",
		"a NOT IN ('x')":                           none,
		"NOT a IN ('x')":                           none,
		"a IN ('x') OR b > 1":                      none,
		"(a IN ('x')) = FALSE":                     none,
		"JMSXDeliveryCount IN (1)":                 none,
		long:                                       none,
	} {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if fields, choices := s.ListKey(); fmt.Sprintf("%x/%x", fields, choices) != want {
			t.Errorf("%s: got %x/%x, want %s", text, fields, choices, want)
		}
	}
}

// checkKey fails the test if s matches a message that an index would not offer to it.
func checkKey(t testing.TB, s *Selector, m *Message) {
	t.Helper()
	encoded, values := s.Key()
	checkChoices(t, s, m, encoded, [][]byte{values})
	encoded, choices := s.ListKey()
	checkChoices(t, s, m, encoded, choices)
}

func checkChoices(t testing.TB, s *Selector, m *Message, encoded string, want [][]byte) {
	t.Helper()
	if encoded == "" || !s.Match(m) {
		return
	}
	fields, err := DecodeFields(encoded)
	if err != nil {
		t.Fatal(err)
	}
	got, ok := fields.AppendValues(nil, m)
	if !ok || !slices.ContainsFunc(want, func(choice []byte) bool { return bytes.Equal(got, choice) }) {
		t.Fatalf("the selector %x has the key %x, but matches a message with %x", s.form, want, got)
	}
}
