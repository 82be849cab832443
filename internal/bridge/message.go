package bridge

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

const (
	// annotationRoute lists the places that a message has left over bridges, separated by commas. maxHops limits them.
	annotationRoute = "x-opt-oncemq-route"
	maxHops         = 32
	// propertyDuplicateID is the application property by which Artemis recognises a duplicate.
	propertyDuplicateID = "_AMQ_DUPL_ID"
	// The delivery-tag from an OncemQ source begins with the message's identity, and ends with its number.
	identityBytes = 16
	numberedTag   = 28
)

// placeOf returns the short name of an address in a broker.
func placeOf(broker []byte, address string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%x/%s", broker, address))
	return hex.EncodeToString(sum[:8])
}

// crossing is a message on its way across.
type crossing struct {
	sections message.Sections
	arrived  time.Time
	route    []byte
	id       []byte // by which the target recognises a repeat, or nil
	// dead is why the message must not be sent. echo is set for a topic's message that comes from the target.
	dead *amqp.Error
	echo bool
}

// translator prepares the messages of one run for its target.
type translator struct {
	r *run
	// seen and seenBefore have the recent IDs that the run has derived from messages.
	seen, seenBefore map[[16]byte]bool
	annotations      []byte // the section for a message that has none and has crossed no bridge
}

func newTranslator(r *run) *translator {
	t := &translator{r: r, seen: map[[16]byte]bool{}}
	t.annotations = t.appendAnnotations(nil, &crossing{})
	return t
}

// read decides whether a delivery may cross.
func (t *translator) read(d *client.Delivery) *crossing {
	source, target := &t.r.peers[Source], &t.r.peers[Target]
	x := &crossing{arrived: d.Arrived}
	var err error
	if x.sections, err = message.ParseSections(d.Payload, message.Limits{}); err != nil {
		x.dead = &amqp.Error{Condition: amqp.ErrCondDecodeError, Description: err.Error()}
		return x
	}
	x.route, _ = sectionValue(x.sections.MessageAnnotations).Lookup(annotationRoute).Text()
	returns := bytes.Contains(x.route, []byte(target.place))
	x.echo = returns && t.r.b.cfg.From.Topic
	switch {
	case x.echo && target.oncemq: // it uses up its number
	case returns || bytes.Contains(x.route, []byte(source.place)) || bytes.Count(x.route, []byte(",")) >= maxHops-1:
		x.dead = &amqp.Error{Condition: amqp.ErrCondNotAllowed, Description: "the message is in a loop of bridges"}
	case !source.oncemq:
		x.id = t.identify(&x.sections)
	case strings.Contains(target.product, "artemis") && len(d.Tag()) == numberedTag &&
		sectionValue(x.sections.ApplicationProperties).Lookup(propertyDuplicateID) == nil:
		x.id = fmt.Appendf(nil, "%s/%x/%x", t.r.b.cfg.ClaimName, t.r.b.cfg.Generation, d.Tag()[:identityBytes])
	}
	return x
}

// identify returns a duplicate ID for a message from another kind of broker: a hash of the bare message, if that has a
// message-id. A run gets each message once, so an equal message in the same run is another one, and gets no ID.
func (t *translator) identify(s *message.Sections) []byte {
	if p, err := message.DecodeProperties(s.Properties, message.Limits{}); err != nil || p.MessageID == nil {
		return nil
	}
	h := sha256.New()
	for _, part := range [][]byte{[]byte(t.r.b.cfg.Name), s.Properties, s.Body} {
		h.Write(part)
	}
	id := [16]byte(h.Sum(nil))
	// A broker that converts messages may list their application properties in any order.
	entries := sectionValue(s.ApplicationProperties).UncheckedEntries()
	for key, value := entries.NextPair(); key != nil; key, value = entries.NextPair() {
		sum := sha256.Sum256(append(bytes.Clone(key), value...))
		subtle.XORBytes(id[:], id[:], sum[:len(id)])
	}
	repeated := t.seen[id] || t.seenBefore[id]
	t.seen[id] = true
	if len(t.seen) >= 2*maxWindow {
		t.seen, t.seenBefore = map[[16]byte]bool{}, t.seen
	}
	if repeated {
		return nil
	}
	return id[:]
}

// write encodes a message for the target. It has a new header and one more place in its route. The bare message is
// copied, unless Artemis needs a duplicate ID in it.
func (t *translator) write(x *crossing, now time.Time) []byte {
	if x.echo {
		return nil
	}
	s, ours := &x.sections, t.r.peers[Target].oncemq
	out := message.AppendHeader(make([]byte, 0, len(s.Rest)+128), new(t.header(x, now)))
	if x.id != nil && ours {
		out = message.AppendDeliveryAnnotations(out,
			message.Map{{Key: message.Symbol(command.BridgeIDAnnotation), Value: x.id}})
	}
	if s.MessageAnnotations == nil {
		out = append(out, t.annotations...)
	} else {
		out = t.appendAnnotations(out, x)
	}
	out = append(out, s.Properties...)
	if x.id != nil && !ours {
		out = appendWith(out, message.SectionApplicationProperties, s.ApplicationProperties, propertyDuplicateID, x.id)
	} else {
		out = append(out, s.ApplicationProperties...)
	}
	if s.BodyKind == message.BodyNone && !ours { // AMQP requires a body, and RabbitMQ insists
		out = message.AppendAMQPValue(out, nil)
	}
	return append(append(out, s.Body...), s.Footer...)
}

// header returns the message's header without its history, and with the TTL that is left at now.
func (t *translator) header(x *crossing, now time.Time) message.Header {
	h, err := message.DecodeHeader(x.sections.Header)
	if err != nil {
		h = message.NewHeader()
	}
	h.FirstAcquirer, h.DeliveryCount = false, 0
	h.Durable = h.Durable || !t.r.peers[Target].oncemq // the source has promised not to lose it
	if h.TTL.V != 0 {
		left := int64(h.TTL.V) - now.Sub(x.arrived).Milliseconds()
		// Other brokers deliver the TTL that the message was sent with.
		if expires := (&message.Head{Properties: x.sections.Properties}).ExpiryTime(); !t.r.peers[Source].oncemq &&
			expires != 0 {
			left = min(left, expires-now.UnixMilli())
		}
		h.TTL.V = uint32(max(1, left)) // 0 would mean that it never expires
	}
	return h
}

func (t *translator) appendAnnotations(dst []byte, x *crossing) []byte {
	route := []byte(t.r.peers[Source].place)
	if len(x.route) > 0 {
		route = fmt.Appendf(nil, "%s,%s", x.route, route)
	}
	return appendWith(dst, message.SectionMessageAnnotations, x.sections.MessageAnnotations, annotationRoute, route)
}

// sectionValue returns the value of a valid section, whatever the form of its descriptor, or nil for none.
func sectionValue(section []byte) message.Encoded {
	if section == nil {
		return nil
	}
	n, _ := message.SkipValue(section[1:], message.Limits{}) // ParseSections has checked it
	return section[1+n:]
}

// appendWith appends a map section with the entries of old, which may be nil, in which name has the value text.
func appendWith(dst []byte, code byte, old []byte, name string, text []byte) []byte {
	dst = append(dst, message.CodeDescribed, message.CodeUlong8, code, message.CodeMap32, 0, 0, 0, 0, 0, 0, 0, 0)
	start, count := len(dst)-8, uint32(2)
	entries := sectionValue(old).UncheckedEntries()
	for key, value := entries.NextPair(); key != nil; key, value = entries.NextPair() {
		if string(key.Name()) != name {
			dst, count = append(append(dst, key...), value...), count+2
		}
	}
	var key any = name
	if code == message.SectionMessageAnnotations {
		key = message.Symbol(name)
	}
	dst = message.AppendValue(message.AppendValue(dst, key), string(text))
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4))
	binary.BigEndian.PutUint32(dst[start+4:], count)
	return dst
}
