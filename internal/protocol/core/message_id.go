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

// AppendShownID appends the JMSMessageID that a core client shows for a message which other JMS clients know by
// messageID.
func AppendShownID(dst, messageID []byte) []byte {
	id, _ := userID(messageID)
	// The client overwrites the version and the variant, as if the UUID were time-based.
	id[6] = id[6]&0x0f | 0x10
	id[8] = id[8]&0x3f | 0x80
	return appendMessageID(dst, id)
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
