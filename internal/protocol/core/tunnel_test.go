package core

import (
	"bytes"
	"compress/zlib"
	"errors"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/jms"
)

func TestTunnelledMessageIsInflatedOrRefused(t *testing.T) {
	body := strings.Repeat("pears ", 100)
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	if _, err := w.Write([]byte(body)); err != nil || w.Close() != nil {
		t.Fatal("cannot compress", err)
	}
	sent := Message{Header{Kind: BodyBytes, Properties: Properties{}.Add(propertyCompressed, true)}, packed.Bytes()}
	whole, header := coder{version: Newest}, coder{version: Newest}
	sent.code(&whole)
	sent.Header.code(&header)
	for format, data := range map[uint32][][]byte{
		FormatTunnelled:      {appendSized(nil, whole.out)},
		FormatTunnelledLarge: {header.out, sent.Body[:5], sent.Body[5:]},
	} {
		var got jms.Message
		stored, err := FromTunnel(format, data, len(body))
		if err != nil || got.Read(stored, nil, 0) != nil || string(got.Body) != body || len(got.Properties) > 0 {
			t.Errorf("format %#x: %q, %v", format, stored, err)
		}
		if _, err := FromTunnel(format, data, len(body)-1); err == nil {
			t.Errorf("format %#x: the limit was ignored", format)
		}
		if _, err := FromTunnel(format+1, data, len(body)); err == nil {
			t.Errorf("format %#x was read", format+1)
		}
		for size := range data[0] {
			if _, err := FromTunnel(format, append([][]byte{data[0][:size]}, data[1:]...), len(body)); err == nil {
				t.Errorf("format %#x: the first %d bytes were taken for a message", format, size)
			}
		}
	}
}

func TestBodyThatArtemisDamagedIsRecognised(t *testing.T) {
	failure := message.AppendAMQPValue(nil, "Conversion to AMQP error: no string")
	for name, c := range map[string]struct {
		kind jms.BodyType
		body []byte
		want error
	}{
		"bytes that are cut short": {jms.BodyBytes, message.AppendData(nil, make([]byte, 99)), ErrConverted},
		"all bytes":                {jms.BodyBytes, message.AppendData(nil, make([]byte, 100)), nil},
		"a body of the core API":   {jms.BodyNone, failure, ErrConverted},
		"a text about the error":   {jms.BodyText, failure, nil},
	} {
		b := message.AppendMessageAnnotations(nil,
			message.Map{{Key: message.Symbol("x-opt-jms-msg-type"), Value: int8(c.kind)}})
		b = message.AppendApplicationProperties(b,
			message.Map{{Key: propertyCompressed, Value: true}, {Key: propertyLargeSize, Value: 100}})
		s, err := message.ParseSections(append(b, c.body...), message.Limits{})
		if got := CheckConverted(&s); err != nil || !errors.Is(got, c.want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}
