package oncemq

import (
	"encoding/json"
	"errors"
	"math"
	"strings"
	"testing"
)

type basket struct {
	Fruit string
	Count int64
}

func TestJSONIsReadFromTextAndBytes(t *testing.T) {
	sent := basket{"груши", math.MaxInt64}
	m, err := NewJSON(sent)
	if err != nil || m.ContentType != "application/json" {
		t.Fatalf("%+v, %v", m, err)
	}
	marked := byteOrderMark + m.Value.(string)
	for _, each := range []*Message{m, NewText(marked), NewMessage([]byte(marked))} {
		var got basket
		if err := each.ReadJSON(&got); err != nil || got != sent {
			t.Errorf("%+v, %v", got, err)
		}
	}
	var untyped map[string]any
	if err := m.ReadJSON(&untyped); err != nil || untyped["Count"] != json.Number("9223372036854775807") {
		t.Errorf("%v, %v", untyped, err)
	}
}

func TestBodyThatIsNoSuchJSONIsRejectedWithTheReason(t *testing.T) {
	for reason, m := range map[string]*Message{
		"invalid character 'p'":  NewText("pears"),
		"unexpected end":         {},
		"after top-level value":  NewText("{}{}"),
		"not UTF-8":              NewMessage([]byte("{\"Fruit\": \"\xff\"}")),
		"neither text nor bytes": {Value: map[string]any{}},
		"Count":                  NewText(`{"Count": "many"}`),
	} {
		if err := m.ReadJSON(new(basket)); !errors.Is(err, ErrRejected) || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: %v", reason, err)
		}
	}
}

func TestProgramsMistakeWithJSONRejectsNoMessage(t *testing.T) {
	if err := NewText("{}").ReadJSON(basket{}); err == nil || errors.Is(err, ErrRejected) {
		t.Errorf("without a pointer: %v", err)
	}
	if _, err := NewJSON(math.NaN()); err == nil || errors.Is(err, ErrRejected) {
		t.Errorf("NaN: %v", err)
	}
}
