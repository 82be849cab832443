package core

import (
	"bytes"
	"crypto/sha256"

	"github.com/oncemq/oncemq/internal/message/jms"
)

const (
	// messageIDPrefix and a UUID in lower case are a core client's JMS message ID.
	messageIDPrefix = "ID:"
	// amqpUUIDPrefix is how JMS shows an AMQP message ID of type uuid.
	amqpUUIDPrefix = "ID:AMQP_UUID:"
)

func appendMessageID(dst []byte, id [16]byte) []byte {
	return jms.AppendUUID(append(dst, messageIDPrefix...), id)
}

// userID returns the UUID that represents a JMS message ID: the one that the ID contains, or else a hash. exact
// reports whether a client will show the same ID for it.
func userID(messageID []byte) (id [16]byte, exact bool) {
	text, found := bytes.CutPrefix(messageID, []byte(amqpUUIDPrefix))
	if !found {
		text = bytes.TrimPrefix(messageID, []byte(messageIDPrefix))
	}
	id, ok := jms.ParseUUID(text)
	if !ok {
		sum := sha256.Sum256(messageID)
		return [16]byte(sum[:16]), false
	}
	var buf [64]byte
	return id, bytes.Equal(appendMessageID(buf[:0], id), messageID)
}
