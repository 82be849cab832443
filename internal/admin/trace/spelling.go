package trace

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// meanings returns the IDs that a client or an inbox may have printed as text, each as a JMSMessageID.
func meanings(text string) []string {
	ids := []string{string(jms.AppendStringID(nil, []byte(text))), fmt.Sprintf("ID:AMQP_BINARY:%X", text)}
	if strings.HasPrefix(text, "ID:AMQP_") {
		return append(ids, text)
	}
	if number := strings.TrimPrefix(text, "ulong:"); strings.Trim(number, "0123456789") == "" {
		ids = append(ids, "ID:AMQP_ULONG:"+number)
	}
	data, err := printedBytes(text)
	if err != nil || len(data) == 0 {
		return ids
	}
	if len(data) == 16 {
		ids = append(ids, string(jms.AppendUUID([]byte("ID:AMQP_UUID:"), [16]byte(data))))
	}
	return append(ids, fmt.Sprintf("ID:AMQP_BINARY:%X", data))
}

// printedBytes reads a UUID or a binary ID. For any other text it returns no bytes, or an error.
func printedBytes(text string) ([]byte, error) {
	if uuid, ok := jms.ParseUUID([]byte(text)); ok {
		return uuid[:], nil
	}
	for _, form := range [...]struct {
		start, end string
		read       func(string) ([]byte, error)
	}{
		{"uuid:", "", hexBytes},     // an inbox
		{"binary:", "", hexBytes},   // an inbox
		{"<Buffer ", ">", hexBytes}, // Node.js
		{"[", "]", decimalBytes},    // Go
		{"b'", "'", escapedBytes},   // Python
		{`b"`, `"`, escapedBytes},   // Python, if there is an apostrophe
	} {
		if rest, ok := strings.CutPrefix(text, form.start); ok && strings.HasSuffix(rest, form.end) {
			return form.read(strings.TrimSuffix(rest, form.end))
		}
	}
	return nil, nil
}

func hexBytes(text string) ([]byte, error) {
	return hex.DecodeString(strings.ReplaceAll(text, " ", ""))
}

func decimalBytes(text string) (data []byte, _ error) {
	for field := range strings.FieldsSeq(text) {
		n, err := strconv.ParseUint(field, 10, 8)
		if err != nil {
			return nil, err
		}
		data = append(data, byte(n))
	}
	return data, nil
}

// goEscapes turns the content of a Python literal into that of a Go string.
var goEscapes = strings.NewReplacer(`\\`, `\\`, `\'`, `'`, `"`, `\"`)

func escapedBytes(text string) ([]byte, error) {
	data, err := strconv.Unquote(`"` + goEscapes.Replace(text) + `"`)
	return []byte(data), err
}
