package selector

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func textOf(t *testing.T, selector string) (text string, form []byte) {
	t.Helper()
	s, err := Parse(selector)
	if err != nil {
		t.Fatalf("%q: %v", selector, err)
	}
	form = s.AppendTo(nil)
	if text, err = Text(form); err != nil {
		t.Fatalf("%q: %v", selector, err)
	}
	return text, form
}

func TestTextReadsAsItWasWritten(t *testing.T) {
	for _, want := range []string{
		"region = 'EU' AND amount > 100", "(a OR b) AND NOT (c = 'it''s')", "a - (b - c) * -d <= 2.0",
		"x NOT IN ('a', 'b') OR NOT (x IN (1, -2.5))", "x NOT LIKE 'a!%' ESCAPE '!'", "JMSType IS NOT NULL",
		"JMSPriority NOT BETWEEN 1 AND 4", `"a b" = "like" AND "m.x-y" = header.first_acquirer`, "(a < 1) = FALSE",
		"application_properties.JMSType = 1",
	} {
		if got, _ := textOf(t, want); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTextParsesToTheSameForm(t *testing.T) {
	for _, seed := range seeds {
		if _, err := Parse(seed); err != nil {
			continue
		}
		text, form := textOf(t, seed)
		if _, again := textOf(t, text); !bytes.Equal(form, again) {
			t.Errorf("%s became %s", seed, text)
		}
	}
}

func TestTextIsBounded(t *testing.T) {
	text, _ := textOf(t, strings.Repeat("größe = 1 OR ", 200)+"x")
	if len(text) > maxText+len("…") || !strings.HasSuffix(text, "…") {
		t.Errorf("%d bytes: %s", len(text), text)
	}
	if _, err := Text([]byte{1, 0, 1, byte(opAnd)}); !errors.Is(err, ErrForm) {
		t.Errorf("an invalid form: %v", err)
	}
}
