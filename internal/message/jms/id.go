package jms

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strconv"

	"github.com/oncemq/oncemq/internal/message"
)

// JMS ids are strings, and a message id starts with "ID:". These prefixes express every other AMQP id.
const (
	idPrefix       = "ID:"
	idTyped        = "ID:AMQP_"
	idUUID         = idTyped + "UUID:"
	idUlong        = idTyped + "ULONG:"
	idBinary       = idTyped + "BINARY:"
	idString       = idTyped + "STRING:"
	idWithoutStart = idTyped + "NO_PREFIX:"
)

// cutIDType splits a JMS id into its type prefix and the rest. The prefix is empty if the id has none.
func cutIDType(id []byte) (prefix string, rest []byte) {
	if hasPrefix(id, idTyped) {
		for _, prefix := range [...]string{idUUID, idUlong, idBinary, idString, idWithoutStart} {
			if hasPrefix(id, prefix) {
				return prefix, id[len(prefix):]
			}
		}
	}
	return "", id
}

func hasPrefix(b []byte, prefix string) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == prefix
}

// readID returns the JMS form of a message-id or correlation-id, or nil for null.
func (m *Message) readID(v message.Encoded, needsPrefix bool) []byte {
	switch v[0] {
	case message.CodeString8, message.CodeString32:
		if text, _ := v.Text(); stringIDPrefix(text, needsPrefix) == "" {
			return text
		}
	case message.CodeBinary8, message.CodeBinary32, message.CodeUUID:
	case message.CodeUlong0, message.CodeUlong8, message.CodeUlong:
	default:
		return nil
	}
	return m.Commit(AppendMessageID(m.Scratch(), v))
}

// stringIDPrefix returns what JMS puts before an id that is a string.
func stringIDPrefix(text []byte, needsPrefix bool) string {
	if prefix, _ := cutIDType(text); prefix != "" {
		return idString
	}
	if needsPrefix && !hasPrefix(text, idPrefix) {
		return idWithoutStart
	}
	return ""
}

// AppendStringID appends the JMSMessageID of a message-id that is a string.
func AppendStringID(dst, text []byte) []byte {
	return append(append(dst, stringIDPrefix(text, true)...), text...)
}

// AppendMessageID appends the JMSMessageID of a message-id, or nothing if no id has its type. v must not be empty.
func AppendMessageID(dst []byte, v message.Encoded) []byte {
	text, _ := v.Text()
	switch v[0] {
	case message.CodeString8, message.CodeString32:
		return AppendStringID(dst, text)
	case message.CodeBinary8, message.CodeBinary32:
		const digits = "0123456789ABCDEF"
		dst = append(dst, idBinary...)
		for _, c := range text {
			dst = append(dst, digits[c>>4], digits[c&15])
		}
	case message.CodeUUID:
		return AppendUUID(append(dst, idUUID...), [16]byte(v[1:]))
	case message.CodeUlong0, message.CodeUlong8, message.CodeUlong:
		return strconv.AppendUint(append(dst, idUlong...), unsigned(v[1:]), 10)
	}
	return dst
}

// appendID appends the AMQP value of a JMS id. An id that does not fit its prefix stays a string.
func appendID(dst, id []byte) []byte {
	switch prefix, rest := cutIDType(id); prefix {
	case idString, idWithoutStart:
		id = rest
	case idUUID:
		if uuid, ok := ParseUUID(rest); ok {
			return append(append(dst, message.CodeUUID), uuid[:]...)
		}
	case idUlong:
		if n, err := strconv.ParseUint(string(rest), 10, 64); err == nil {
			return binary.BigEndian.AppendUint64(append(dst, message.CodeUlong), n)
		}
	case idBinary:
		if data, err := hex.AppendDecode(nil, rest); err == nil {
			return appendSized(dst, message.CodeBinary8, data)
		}
	}
	return appendString(dst, id)
}

// AppendUUID appends the usual 36 characters of a UUID, in lower case.
func AppendUUID(dst []byte, uuid [16]byte) []byte {
	dst = hex.AppendEncode(dst, uuid[:4])
	for at := 4; at < 10; at += 2 {
		dst = hex.AppendEncode(append(dst, '-'), uuid[at:at+2])
	}
	return hex.AppendEncode(append(dst, '-'), uuid[10:])
}

// ParseUUID is the inverse of AppendUUID. It also accepts upper case.
func ParseUUID(text []byte) (uuid [16]byte, ok bool) {
	if len(text) != 36 {
		return uuid, false
	}
	at := 0
	for _, size := range [...]int{4, 2, 2, 2, 6} {
		group, rest, _ := bytes.Cut(text, []byte{'-'})
		if len(group) != 2*size {
			return [16]byte{}, false
		}
		if _, err := hex.Decode(uuid[at:], group); err != nil {
			return [16]byte{}, false
		}
		at, text = at+size, rest
	}
	return uuid, true
}
