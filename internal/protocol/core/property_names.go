package core

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// The properties that have a meaning to the protocol, by Artemis's names.
const (
	propertyCorrelationID = "JMSCorrelationID"
	propertyType          = "JMSType"
	propertyReplyTo       = "JMSReplyTo"
	propertyRouting       = "_AMQ_ROUTING_TYPE"
	propertyGroupID       = "_AMQ_GROUP_ID"
	propertyGroupSequence = "_AMQ_GROUP_SEQUENCE"
	propertyUser          = "_AMQ_VALIDATED_USER"
	propertyDeliveryTime  = "_AMQ_SCHED_DELIVERY"
	propertyLargeSize     = "_AMQ_LARGE_SIZE"
	propertyCompressed    = "_AMQ_LARGE_COMPRESSED"
	propertyConnection    = "__AMQ_CID"
	// propertyNativeID holds a message ID that is not a UUID.
	propertyNativeID = "NATIVE_MESSAGE_ID"
	// propertyMarker makes a client take a message for the answer to ForceDelivery.
	propertyMarker = "_hornetq.forced.delivery.seq"
	// HornetQ has no names of its own for these two.
	propertyJMSGroupSequence = "JMSXGroupSeq"
	propertyJMSUser          = "JMSXUserID"
	// propertyJMSGroupID is what HornetQ's setObjectProperty sends in place of propertyGroupID.
	propertyJMSGroupID = "JMSXGroupID"
)

// deathProperties pairs the annotations of a dead letter with the properties that Artemis gives one. Read only.
var deathProperties = [...]struct{ annotation, property string }{
	{"x-opt-ORIG-ADDRESS", "_AMQ_ORIG_ADDRESS"},
	{"x-opt-ORIG-QUEUE", "_AMQ_ORIG_QUEUE"},
	{"x-opt-ORIG-MESSAGE-ID", "_AMQ_ORIG_MESSAGE_ID"},
	{"x-opt-ACTUAL-EXPIRY", "_AMQ_ACTUAL_EXPIRY"},
}

// The vendors' marks, which follow one or two underscores at the start of their property names.
const (
	artemisMark = "AMQ_"
	hornetQMark = "HQ_"
)

// renamed returns name with one vendor's mark replaced by the other's, in buf. Any other name is returned as it is.
func renamed(buf, name []byte, from, to string) []byte {
	underscores := len(name) - len(bytes.TrimLeft(name, "_"))
	rest, found := bytes.CutPrefix(name[underscores:], []byte(from))
	if underscores == 0 || underscores > 2 || !found {
		return name
	}
	return append(append(append(buf, name[:underscores]...), to...), rest...)
}

// addNamed adds a property under the name that clients of a version know it by.
func (p *Properties) addNamed(v Version, name []byte, value jms.Value) {
	if v.HornetQ() {
		var buf [64]byte
		p.add(renamed(buf[:0], name, artemisMark, hornetQMark), value)
		return
	}
	p.add(name, value)
}
