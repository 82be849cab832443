package oncemq

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// propDuplicateID is the application property that carries Message.DuplicateID (C9).
const propDuplicateID = "_AMQ_DUPL_ID"

// The annotations that carry Message.DeliveryTime and DeliveryDelay, in milliseconds.
const (
	annotationDeliveryTime  = "x-opt-delivery-time"
	annotationDeliveryDelay = "x-opt-delivery-delay"
)

// maxTTL is the longest TTL that fits into the header.
const maxTTL = math.MaxUint32 * time.Millisecond

// check returns an error if a field is out of range or contradicts another.
func (m *Message) check() error {
	switch {
	case m.Priority > 9:
		return fmt.Errorf("oncemq: Message.Priority is %d: want 0 to 9", m.Priority)
	case m.TTL < 0 || m.TTL > maxTTL:
		return fmt.Errorf("oncemq: Message.TTL is %v: want 0 (no limit) to %v; use ExpiresAt for a later time",
			m.TTL, maxTTL)
	case m.DeliveryDelay > 0 && !m.DeliveryTime.IsZero():
		return errors.New("oncemq: set Message.DeliveryTime or DeliveryDelay, not both")
	}
	if id, ok := m.Properties[propDuplicateID]; ok && m.DuplicateID != "" {
		if text, _ := id.(string); text != m.DuplicateID {
			return errors.New("oncemq: Message.DuplicateID and the property " + propDuplicateID + " differ: set only one")
		}
	}
	return cmp.Or(checkTime(m.ExpiresAt), checkTime(m.CreatedAt), checkTime(m.DeliveryTime))
}

// millis converts a positive duration to milliseconds, rounding up.
func millis(d time.Duration) int64 { return int64((d-1)/time.Millisecond) + 1 }

var errNilMessage = errors.New("oncemq: the message is nil")

// encode returns the encoded sections of m.
func (m *Message) encode() ([]byte, error) {
	if m == nil {
		return nil, errNilMessage
	}
	if m.encoded != nil {
		return bytes.Clone(m.encoded), nil // the send takes ownership of the result
	}
	if err := m.check(); err != nil {
		return nil, err
	}
	b := make([]byte, 0, 64+len(m.Data)+64*len(m.Properties))
	h := message.NewHeader()
	h.Durable = !m.Transient
	if m.HasPriority || m.Priority > 0 {
		h.Priority, h.ExplicitDefault = m.Priority, m.Priority == message.DefaultPriority
	}
	if m.TTL > 0 {
		h.TTL = message.Some(uint32(millis(m.TTL)))
	}
	b = message.AppendHeader(b, &h)
	annotations, err := m.annotations()
	if err != nil {
		return nil, fmt.Errorf("message annotations: %w", err)
	}
	if len(annotations) > 0 {
		b = message.AppendMessageAnnotations(b, annotations)
	}
	p, err := m.properties()
	if err != nil {
		return nil, err
	}
	if p != nil {
		b = message.AppendProperties(b, p)
	}
	if len(m.Properties) > 0 || m.DuplicateID != "" {
		props, err := toMap(m.Properties, false)
		if err != nil {
			return nil, fmt.Errorf("message properties: %w", err)
		}
		if m.DuplicateID != "" && m.Properties[propDuplicateID] == nil {
			if err := checkText(m.DuplicateID); err != nil {
				return nil, fmt.Errorf("message DuplicateID: %w", err)
			}
			props = append(props, message.Pair{Key: propDuplicateID, Value: m.DuplicateID})
		}
		b = message.AppendApplicationProperties(b, props)
	}
	return m.appendBody(b)
}

// annotations returns the message annotations to send. DeliveryTime and DeliveryDelay override their entries in
// m.Annotations.
func (m *Message) annotations() (message.Map, error) {
	list, err := toMap(m.Annotations, true)
	if err != nil {
		return nil, err
	}
	if via := received.OriginOf(m.DuplicateID).Via; via != "" && m.Annotations[message.ViaAnnotation] == nil {
		list = append(list, message.Pair{Key: message.Symbol(message.ViaAnnotation), Value: via})
	}
	key, ms := message.Symbol(annotationDeliveryTime), int64(0)
	switch {
	case m.DeliveryDelay > 0:
		key, ms = annotationDeliveryDelay, millis(m.DeliveryDelay)
	case !m.DeliveryTime.IsZero():
		ms = m.DeliveryTime.UnixMilli()
	default:
		return list, nil
	}
	list = slices.DeleteFunc(list, func(p message.Pair) bool {
		return p.Key == any(message.Symbol(annotationDeliveryTime)) || p.Key == any(message.Symbol(annotationDeliveryDelay))
	})
	return append(list, message.Pair{Key: key, Value: ms}), nil
}

// readDelay moves the delivery time from m.Annotations to its field, and drops the delivery delay.
func (m *Message) readDelay() {
	var at time.Time
	switch x := m.Annotations[annotationDeliveryTime].(type) {
	case int64:
		at = time.UnixMilli(x)
	case time.Time:
		at = x
	}
	if !at.IsZero() {
		m.DeliveryTime = at
		m.dropAnnotation(annotationDeliveryTime)
	}
	m.dropAnnotation(annotationDeliveryDelay)
}

// dropAnnotation removes an annotation that the sender did not put into Annotations.
func (m *Message) dropAnnotation(key string) {
	delete(m.Annotations, key)
	if len(m.Annotations) == 0 {
		m.Annotations = nil
	}
}

// appendBody appends the body. A message without one gets an empty data section, which every client
// understands.
func (m *Message) appendBody(b []byte) ([]byte, error) {
	switch {
	case m.keepsForeignBody():
		return append(b, m.foreignBody...), nil
	case m.Value != nil:
		v, err := toValue(m.Value, 0)
		if err != nil {
			return nil, fmt.Errorf("message value: %w", err)
		}
		return message.AppendAMQPValue(b, v), nil
	case m.Sequence != nil:
		v, err := toValue(m.Sequence, 0)
		if err != nil {
			return nil, fmt.Errorf("message sequence: %w", err)
		}
		list, _ := v.(message.List)
		return message.AppendSequence(b, list), nil
	}
	return message.AppendData(b, m.Data), nil
}

// properties returns the standard properties (AMQP 3.2.4), or nil if none is set.
func (m *Message) properties() (*message.Properties, error) {
	if m.ID == nil && m.CorrelationID == nil && m.UserID == nil && m.To == "" && m.Subject == "" && m.ReplyTo == "" &&
		m.ContentType == "" && m.ContentEncoding == "" && m.GroupID == "" && m.GroupSequence == 0 && m.ReplyToGroupID == "" &&
		m.ExpiresAt.IsZero() && m.CreatedAt.IsZero() {
		return nil, nil
	}
	p := message.Properties{
		UserID: m.UserID, To: m.To, Subject: m.Subject, ReplyTo: m.ReplyTo,
		ContentType: message.Symbol(m.ContentType), ContentEncoding: message.Symbol(m.ContentEncoding),
		GroupID: m.GroupID, ReplyToGroupID: m.ReplyToGroupID,
	}
	for _, s := range []string{m.To, m.Subject, m.ReplyTo, m.GroupID, m.ReplyToGroupID} {
		if err := checkText(s); err != nil {
			return nil, fmt.Errorf("message properties: %w", err)
		}
	}
	for _, s := range []string{m.ContentType, m.ContentEncoding} {
		if err := checkSymbol(s); err != nil {
			return nil, fmt.Errorf("message properties: %w", err)
		}
	}
	var err error
	if p.MessageID, err = toID(m.ID); err != nil {
		return nil, fmt.Errorf("message ID: %w", err)
	}
	if p.CorrelationID, err = toID(m.CorrelationID); err != nil {
		return nil, fmt.Errorf("message CorrelationID: %w", err)
	}
	if !m.ExpiresAt.IsZero() {
		p.AbsoluteExpiryTime = message.Some(message.Timestamp(m.ExpiresAt.UnixMilli()))
	}
	if !m.CreatedAt.IsZero() {
		p.CreationTime = message.Some(message.Timestamp(m.CreatedAt.UnixMilli()))
	}
	if m.GroupID != "" || m.GroupSequence != 0 {
		p.GroupSequence = message.Some(m.GroupSequence)
	}
	return &p, nil
}

// toID converts v to a message-id, which is a string, ulong, uuid or binary.
func toID(v any) (any, error) {
	switch x := v.(type) {
	case nil, uint64, []byte:
		return v, nil
	case string:
		return v, checkText(x)
	case UUID:
		return message.UUID(x), nil
	}
	return nil, fmt.Errorf("oncemq: unsupported type %T: want string, uint64, UUID or []byte", v)
}

// envelope holds the parts of a received message that describe its delivery.
type envelope struct {
	message.Header
	expiresIn message.Opt[time.Duration] // counted from its arrival
}

func readEnvelope(s *message.Sections) (e envelope, err error) {
	if e.Header, err = message.DecodeHeader(s.Header); err != nil || len(s.DeliveryAnnotations) == 0 {
		return e, err
	}
	notes, err := message.DecodeDeliveryAnnotations(s.DeliveryAnnotations, message.Limits{})
	v, _ := notes.Lookup(string(amqp.AnnotationExpiresIn))
	if ms, ok := v.(uint64); ok {
		e.expiresIn = message.Some(time.Duration(min(ms, 1<<42)) * time.Millisecond)
	}
	return e, err
}

// limitsFor returns decoding limits that allow any message of size bytes that Send can encode. Only the
// elements of an array can take less than a byte each, and Send writes no arrays.
func limitsFor(size int) message.Limits {
	const perByte = 128 // more memory than any decoded value needs per encoded byte
	return message.Limits{
		MaxElements: message.DefaultMaxElements + size,
		MaxBytes:    int(min(message.DefaultMaxBytes+perByte*int64(size), math.MaxInt)),
	}
}

// decode reads payload into m, which may alias it.
func (m *Message) decode(payload []byte) (envelope, error) {
	lim := limitsFor(len(payload))
	s, err := message.ParseSections(payload, lim)
	if err != nil {
		return envelope{}, err
	}
	h, err := readEnvelope(&s)
	if err != nil {
		return h, err
	}
	m.Transient = !h.Durable
	if h.Priority != message.DefaultPriority || h.ExplicitDefault {
		m.Priority, m.HasPriority = min(h.Priority, 9), true // a queue treats higher priorities as 9
	}
	m.TTL = time.Duration(h.TTL.V) * time.Millisecond
	if err := m.readProperties(s.Properties); err != nil {
		return h, err
	}
	annotations, err := message.DecodeMessageAnnotations(s.MessageAnnotations, lim)
	if err != nil {
		return h, err
	}
	m.Annotations = fromMap(annotations)
	// Keys must be symbols (AMQP 3.2.10). Drop any other string that a foreign client used, because it could
	// not be forwarded.
	maps.DeleteFunc(m.Annotations, func(key string, _ any) bool { return checkSymbol(key) != nil })
	m.readDelay()
	props, err := message.DecodeApplicationProperties(s.ApplicationProperties, lim)
	if err != nil {
		return h, err
	}
	m.Properties = fromMap(props)
	if id, ok := m.Properties[propDuplicateID].(string); ok && id != "" {
		m.DuplicateID = id
		delete(m.Properties, propDuplicateID)
		if len(m.Properties) == 0 {
			m.Properties = nil
		}
	}
	return h, m.readBody(&s, lim)
}

func (m *Message) readProperties(section []byte) error {
	p, err := message.DecodeProperties(section, message.Limits{})
	if err != nil {
		return err
	}
	m.ID, m.CorrelationID = fromValue(p.MessageID), fromValue(p.CorrelationID)
	m.UserID = p.UserID
	m.To = p.To
	m.Subject = p.Subject
	m.ReplyTo = p.ReplyTo
	m.ContentType, m.ContentEncoding = string(p.ContentType), string(p.ContentEncoding)
	m.GroupID = p.GroupID
	m.GroupSequence = p.GroupSequence.V
	m.ReplyToGroupID = p.ReplyToGroupID
	if p.AbsoluteExpiryTime.Set {
		m.ExpiresAt = time.UnixMilli(int64(p.AbsoluteExpiryTime.V))
	}
	if p.CreationTime.Set {
		m.CreatedAt = time.UnixMilli(int64(p.CreationTime.V))
	}
	return nil
}

// readBody decodes the body. It joins several data or sequence sections into one.
func (m *Message) readBody(s *message.Sections, lim message.Limits) error {
	switch s.BodyKind {
	case message.BodyData:
		var one [1][]byte
		parts := s.Data(one[:0])
		if len(parts) == 1 {
			m.Data = parts[0]
			return nil
		}
		for _, p := range parts {
			m.Data = append(m.Data, p...)
		}
	case message.BodySequence:
		lists, err := s.Sequences(lim)
		if err != nil {
			return err
		}
		m.Sequence = []any{}
		for _, l := range lists {
			m.noteForeignBody(s.Body, l)
			for _, v := range l {
				m.Sequence = append(m.Sequence, fromValue(v))
			}
		}
	case message.BodyValue:
		v, err := amqp.DecodeBody(s, lim)
		if err != nil {
			return err
		}
		m.Value = fromValue(v)
		m.noteForeignBody(s.Body, v)
	default: // no body: a plain JMS message
	}
	return nil
}
