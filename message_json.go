package oncemq

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

const byteOrderMark = "\uFEFF"

// NewJSON returns a message whose body is v as JSON text, with the content type application/json. Its errors are those
// of [json.Marshal].
func NewJSON(v any) (*Message, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("oncemq: cannot write the value as JSON: %w", err)
	}
	return &Message{Value: string(text), ContentType: "application/json"}, nil
}

// ReadJSON stores the body in the value that v points to, as [json.Unmarshal] does. The body may be text or UTF-8
// bytes, with any content type, and may begin with a byte order mark. A number becomes a [json.Number] where v has an
// interface type, so that it keeps all its digits.
//
// If the body is not JSON or does not fit v, the error matches [ErrRejected]: a handler that returns it makes the
// message a dead letter, with that reason.
func (m *Message) ReadJSON(v any) error {
	text, err := m.jsonText()
	if err != nil {
		return Reject(fmt.Errorf("the body is not JSON: %w", err))
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(v)
	if _, isMistake := errors.AsType[*json.InvalidUnmarshalError](err); err == nil || isMistake {
		return err
	}
	return Reject(fmt.Errorf("the body does not fit %T: %w", v, err))
}

// jsonText returns the body if it is exactly one JSON value.
func (m *Message) jsonText() ([]byte, error) {
	text := m.Data
	if value, isText := m.Value.(string); isText {
		text = []byte(value)
	} else if m.Value != nil || m.Sequence != nil {
		return nil, errors.New("it is neither text nor bytes")
	}
	if !utf8.Valid(text) { // package json would silently replace such bytes
		return nil, errors.New("it is not UTF-8")
	}
	text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	return text, json.Unmarshal(text, new(json.RawMessage))
}
