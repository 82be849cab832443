package bridge

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

const (
	// annotationUserID holds a user-id that RabbitMQ does not take from the bridge's user.
	annotationUserID = "x-opt-oncemq-user-id"
	// annotationCC makes RabbitMQ copy a message to further queues.
	annotationCC = "x-cc"
	// defaultDeliveryLimit is that of a quorum queue. RabbitMQ does not tell its clients if a policy sets another.
	defaultDeliveryLimit = 20
)

var (
	errStream = errors.New("it is a stream, which keeps no place for a bridge, so messages would be missed: " +
		"bind a quorum queue to its exchange, and bridge that")
	errAutoDelete = errors.New("it is an auto-delete queue, which RabbitMQ would delete with its messages " +
		"when the bridge reconnects: bridge a queue that lasts")
)

// userIDs says whether RabbitMQ lets the bridge's user send the user-ids of others, which needs the tag impersonator.
type userIDs uint8

const (
	userIDsUntried userIDs = iota
	userIDsAllowed
	userIDsRefused
)

func (p *peer) isRabbit() bool { return p.product == "rabbitmq" }

// failedOnMessage reports whether RabbitMQ has crashed while it decoded or converted a message. Only the modules in its
// stack trace tell that from a passing failure.
func (p *peer) failedOnMessage(e *amqp.Error) bool {
	return p.isRabbit() && e.Condition == amqp.ErrCondInternalError &&
		(strings.Contains(e.Description, "{mc_amqp") || strings.Contains(e.Description, "{amqp10_"))
}

func refusesUserID(e *amqp.Error) bool {
	return e.Condition == amqp.ErrCondUnauthorizedAccess && strings.Contains(e.Description, "user_id")
}

// readRabbitQueue reads RabbitMQ's answer to a GET of a queue. It fails for a queue that a bridge must not read.
func readRabbitQueue(s *message.Sections) (queueInfo, error) {
	body := sectionValue(s.Body)
	if p, _ := message.DecodeProperties(s.Properties, message.Limits{}); p.Subject != "200" {
		return queueInfo{}, fmt.Errorf("status %s: %s", p.Subject, body.Name())
	}
	value, err := s.Value(message.Limits{})
	if err != nil {
		return queueInfo{}, err
	}
	fields, _ := value.(message.Map)
	if autoDelete, _ := fields.Lookup("auto_delete"); autoDelete == true {
		return queueInfo{}, errAutoDelete
	}
	arguments := body.Lookup("arguments")
	queue := queueInfo{
		messages:      body.Lookup("message_count").Integer(),
		consumers:     body.Lookup("consumer_count").Integer(),
		dropsRejected: arguments.Lookup("x-dead-letter-exchange") == nil,
	}
	switch kind := string(body.Lookup("type").Name()); {
	case kind == "stream":
		return queueInfo{}, errStream
	case kind == "quorum" && queue.dropsRejected:
		queue.dropsAfter = defaultDeliveryLimit
		if limit := arguments.Lookup("x-delivery-limit"); limit != nil {
			queue.dropsAfter = uint64(limit.Integer()) // a negative one means no limit
		}
		if queue.dropsAfter == 0 {
			return queueInfo{}, errNoRedelivery
		}
	}
	return queue, nil
}

// checkForRabbit sets otherUser and doubtful. user is the bridge's.
func (x *crossing) checkForRabbit(user string) {
	p, _ := message.DecodeProperties(x.sections.Properties, message.Limits{}) // ParseSections has checked them
	x.otherUser = p.UserID != nil && string(p.UserID) != user
	entries := sectionValue(x.sections.MessageAnnotations).UncheckedEntries()
	for key, value := entries.NextPair(); key != nil; key, value = entries.NextPair() {
		if !bytes.HasPrefix(key.Name(), []byte("x-")) || (len(value) > 0 && value[0] == message.CodeDescribed) {
			x.doubtful = true
		}
	}
}

// adaptForRabbit keeps a message from choosing targets of its own, and can move its user-id to an annotation.
func adaptForRabbit(s *message.Sections, moveUserID bool) {
	annotations := forward.EntriesOf(s.MessageAnnotations)
	annotations.Remove(annotationCC)
	annotations.Remove(annotationUserID) // a sender must not forge it
	if moveUserID {
		p, _ := message.DecodeProperties(s.Properties, message.Limits{}) // ParseSections has checked them
		if len(p.UserID) > 0 {
			annotations.Put(message.Symbol(annotationUserID), p.UserID)
		}
		p.UserID = nil
		s.Properties = message.AppendProperties(nil, &p)
	}
	s.MessageAnnotations = annotations.Section(message.SectionMessageAnnotations)
}

// textAsBytes turns a body that is one string, binary or null value into a data section. RabbitMQ gives its AMQP 0-9-1
// consumers any other section in its encoded form.
func textAsBytes(s *message.Sections) {
	var value message.Encoded
	switch s.BodyKind {
	case message.BodyNone:
	case message.BodyValue:
		value = sectionValue(s.Body)
	default:
		return
	}
	content, ok := value.Text()
	if !ok && value != nil && !value.IsNull() {
		return
	}
	s.Body = message.AppendData(nil, content)
	s.BodyKind = message.BodyData
	p, err := message.DecodeProperties(s.Properties, message.Limits{})
	if err == nil && p.ContentType == "" && value.Name() != nil {
		p.ContentType = "text/plain; charset=utf-8"
		s.Properties = message.AppendProperties(nil, &p)
	}
}

// propertiesAsText turns application properties that are UUIDs or characters into strings. RabbitMQ would store them,
// and then close the connection of each AMQP 0-9-1 consumer that is to get the message.
func propertiesAsText(s *message.Sections) {
	decoded, err := message.DecodeApplicationProperties(s.ApplicationProperties, message.Limits{})
	if err != nil {
		return
	}
	properties := forward.EntriesOf(s.ApplicationProperties)
	for _, p := range decoded {
		switch v := p.Value.(type) {
		case message.UUID:
			properties.Put(p.Key, fmt.Sprintf("%x-%x-%x-%x-%x", v[:4], v[4:6], v[6:8], v[8:10], v[10:]))
		case message.Char:
			properties.Put(p.Key, string(rune(v)))
		}
	}
	s.ApplicationProperties = properties.Section(message.SectionApplicationProperties)
}
