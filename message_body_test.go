package oncemq

import (
	"bytes"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
)

func decodeSections(t *testing.T, sections []byte) Message {
	t.Helper()
	var m Message
	if _, err := m.decode(sections); err != nil {
		t.Fatal(err)
	}
	return m
}

func wantBody(t *testing.T, m Message, body []byte) {
	t.Helper()
	if got, err := m.encode(); err != nil || !bytes.HasSuffix(got, body) {
		t.Errorf("sent %x (%v), want the body %x", got, err, body)
	}
}

func TestUnchangedBodyKeepsTypesThatGoLacks(t *testing.T) {
	for _, body := range [][]byte{
		message.AppendAMQPValue(nil, nil),
		message.AppendAMQPValue(nil, message.Map{{Key: "grade", Value: message.Char('A')}}),
		message.AppendSequence(nil, message.List{message.Decimal64{1}}),
	} {
		m := decodeSections(t, body)
		m.Subject = "checked"
		wantBody(t, m, body)
	}
	decimal := []byte("\x00\x53\x77\xb1\x00\x00\x00\x031.5")
	python := message.AppendMessageAnnotations(nil, message.Map{{Key: message.Symbol(annotationDecimals), Value: true}})
	wantBody(t, decodeSections(t, append(python, decimal...)), decimal)
}

func TestChangeToAForeignBodyIsSent(t *testing.T) {
	m := decodeSections(t, message.AppendSequence(nil, message.List{message.Char('A')}))
	m.Sequence[0] = "B"
	wantBody(t, m, message.AppendSequence(nil, message.List{"B"}))

	m = decodeSections(t, message.AppendAMQPValue(nil, nil))
	m.Data = []byte("B")
	wantBody(t, m, message.AppendData(nil, m.Data))
}

func TestForeignBodyChangesNoDerivedID(t *testing.T) {
	m := decodeSections(t, message.AppendAMQPValue(nil, message.Char('A')))
	if got, err := m.content(); err != nil || !bytes.HasSuffix(got, message.AppendAMQPValue(nil, "A")) {
		t.Errorf("the content is %x (%v), want that of a string", got, err)
	}
}
