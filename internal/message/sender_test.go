package message

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
)

func FuzzWithSenderChangesOnlyTheSender(f *testing.F) {
	claims := Map{{Key: "JMSXUserID", Value: "boss"}, {Key: "kept", Value: true}, {Key: "_HQ_VALIDATED_USER", Value: "x"}}
	body := AppendData(nil, []byte("body"))
	properties := AppendProperties(nil, &Properties{MessageID: "id", UserID: []byte("boss"), GroupID: "group"})
	deep := slices.Concat([]byte("\xa1\x01k"), bytes.Repeat([]byte{0, CodeUlong8, 1}, 12),
		[]byte("\x40\xa1\x0aJMSXUserID\xa1\x04boss"))
	f.Add(body)
	f.Add(AppendProperties(nil, &Properties{}))
	f.Add(AppendProperties(nil, &Properties{MessageID: uint64(1)}))
	f.Add(slices.Concat(properties, AppendApplicationProperties(nil, claims), body))
	f.Add(slices.Concat([]byte("\x00\xa3\x14amqp:properties:list"), properties[3:], body))
	f.Add(appendCompound32([]byte{0, CodeUlong8, SectionApplicationProperties}, CodeMap32, deep, 4))
	f.Fuzz(func(t *testing.T, sent []byte) {
		unchecked := SplitHead(sent)
		unchecked.WithSender("anna") // must not panic
		before, err := ParseSections(sent, Limits{})
		if err != nil {
			return
		}
		numeric, _ := before.NumericHead()
		sent = before.WithHead(numeric)
		head := SplitHead(sent)
		after, err := ParseSections(append(head.WithSender("anna"), sent[head.Size:]...), Limits{})
		if err != nil || !bytes.Equal(after.Body, before.Body) {
			t.Fatalf("body %x: %v", after.Body, err)
		}
		want, _ := DecodeProperties(before.Properties, Limits{})
		want.UserID = []byte("anna")
		if got, _ := DecodeProperties(after.Properties, Limits{}); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		kept, err := DecodeApplicationProperties(before.ApplicationProperties, Limits{})
		kept = slices.DeleteFunc(kept, func(p Pair) bool {
			return p.Key == "JMSXUserID" || p.Key == "_HQ_VALIDATED_USER" || p.Key == "_AMQ_VALIDATED_USER"
		})
		got, _ := DecodeApplicationProperties(after.ApplicationProperties, Limits{})
		if err == nil && !slices.EqualFunc(got, kept, func(a, b Pair) bool { return a.Key == b.Key }) {
			t.Errorf("got %v, want %v", got, kept)
		}
	})
}
