package bridge

import (
	"bytes"
	"errors"
	"math"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
)

// productClassic is how ActiveMQ Classic names itself, in lower case.
const productClassic = "activemq"

var errObjectCut = errors.New("its Java object is incomplete, as ActiveMQ makes a compressed ObjectMessage for AMQP: " +
	"move it from the dead-letter queue with a JMS program")

// repairFromClassic undoes what ActiveMQ Classic does to a message when it converts it to AMQP, or returns why it
// cannot. arrived is in ms since 1970.
func repairFromClassic(s *message.Sections, arrived int64) error {
	if sectionValue(s.MessageAnnotations).Lookup("x-opt-jms-dest") == nil {
		return nil // it was stored as AMQP
	}
	p, err := message.DecodeProperties(s.Properties, message.Limits{})
	if err != nil {
		return err
	}
	// Classic stops inflating an object at its first byte 0xFF.
	if p.ContentType == "application/x-java-serialized-object" {
		if body := bytes.Join(s.Data(nil), nil); !bytes.Contains(body, []byte{0xFF}) && isCutJavaObject(body) {
			return errObjectCut
		}
	}
	// Classic sends the time left modulo 2^32 ms, so 50 days become 7 hours. Half that range allows for its clock.
	if int64(p.AbsoluteExpiryTime.V) > arrived+math.MaxInt32 {
		h, _ := message.DecodeHeader(s.Header) // ParseSections has checked it
		h.TTL = message.Opt[uint32]{}
		s.Header = message.AppendHeader(nil, &h)
	}
	p.To, p.ReplyTo = withoutKind(p.To), withoutKind(p.ReplyTo)
	s.Properties = message.AppendProperties(nil, &p)
	repairStream(s)
	return nil
}

// repairStream turns the arrays in which Classic sends a StreamMessage's bytes into the binary values that JMS reads.
func repairStream(s *message.Sections) {
	body := sectionValue(s.Body)
	if s.BodyKind != message.BodyValue || body[0] != message.CodeList8 && body[0] != message.CodeList32 {
		return
	}
	value, _, _ := message.DecodeValue(body, message.Limits{}) // one that is too large to decode stays as it is
	items, _ := value.(message.List)
	changed := false
	for i, item := range items {
		if array, ok := item.(message.Array); ok && array.Type == message.TypeByte && array.Descriptor == nil {
			data := make([]byte, len(array.Items))
			for j, b := range array.Items {
				data[j] = byte(b.(int8))
			}
			items[i], changed = data, true
		}
	}
	if changed {
		s.Body = message.AppendAMQPValue(nil, items)
	}
}

// withoutKind removes a prefix that JMS clients would show as part of the name. An annotation has the kind too.
func withoutKind(address string) string {
	if kind, name, ok := strings.Cut(address, "://"); ok && (kind == "queue" || kind == "topic") {
		return name
	}
	return address
}
