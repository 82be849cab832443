package bridge

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

const (
	// maxHops limits the places in a message's path.
	maxHops = 32
	// maxInflated limits a compressed message in bytes. No target takes a larger one.
	maxInflated = 64 << 20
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
	size     int // in bytes
	// ttlEnds is when the message's TTL ends, and expires when an OncemQ source would expire it for any reason. Both are
	// in ms since 1970 on this node's clock, or 0.
	ttlEnds, expires int64
	id               []byte // by which the target recognises a repeat, or nil
	// dead is why the message must not be sent. echo is set for a topic's message that comes from the target.
	dead *amqp.Error
	echo bool
	// RabbitMQ may end the link for the user-id of another user than the bridge's, and for doubtful annotations.
	otherUser, doubtful bool
	// arrived is by this node's clock, and arrivedMillis is the same moment by the cluster's.
	arrived       time.Time
	arrivedMillis int64
}

// millis returns now in the time of ttlEnds and expires. It counts from the arrival, so a clock's jump changes nothing.
func (x *crossing) millis(now time.Time) int64 {
	return x.arrivedMillis + now.Sub(x.arrived).Milliseconds()
}

func (x *crossing) expired(now time.Time) bool { return x.expires != 0 && x.expires <= x.millis(now) }

// translator prepares the messages of one run for its target.
type translator struct {
	r *run
	// seen and seenBefore have the recent IDs that the run has derived from messages.
	seen, seenBefore map[[16]byte]bool
	place            string // of the source, for the path
}

func newTranslator(r *run) *translator {
	t := &translator{r: r, seen: map[[16]byte]bool{}, place: r.peers[Source].place}
	if r.b.cfg.From.Topic {
		t.place = forward.TopicMark + t.place
	}
	return t
}

// read decides whether a delivery may cross.
func (t *translator) read(d *client.Delivery) *crossing {
	source, target := &t.r.peers[Source], &t.r.peers[Target]
	x := &crossing{size: len(d.Payload), arrived: d.Arrived, arrivedMillis: d.Arrived.UnixMilli()}
	if convert := t.r.b.cfg.ClusterTime; convert != nil {
		x.arrivedMillis = convert(d.Arrived).UnixMilli()
	}
	if err := x.parse(d, source, t.r.b.cfg.RequireBody); err != nil {
		x.dead = &amqp.Error{Condition: amqp.ErrCondDecodeError, Description: err.Error()}
		return x
	}
	if source.isClassic() && x.sections.BodyKind == message.BodyNone {
		t.r.b.note(t.r.b.status.State, errMaybeBlob)
	}
	if target.isRabbit() {
		x.checkForRabbit(t.r.b.cfg.User)
	}
	x.readExpiry(x.arrivedMillis, source)
	path := forward.EntriesOf(x.sections.MessageAnnotations).Get(forward.PathAnnotation).Name()
	returns := bytes.Contains(path, []byte(target.place))
	x.echo = returns && t.r.b.cfg.From.Topic
	revisits := returns || bytes.Contains(path, []byte(source.place))
	switch {
	case x.echo && target.oncemq: // it uses up its number
	case revisits && !t.movesAQueue(), bytes.Count(path, []byte(",")) >= maxHops-1:
		x.dead = &amqp.Error{Condition: amqp.ErrCondNotAllowed, Description: "the message is in a loop of bridges"}
	case !source.oncemq:
		x.id = t.identify(&x.sections)
	case target.isArtemis() && len(d.Tag()) == numberedTag &&
		sectionValue(x.sections.ApplicationProperties).Lookup(propertyDuplicateID) == nil:
		x.id = fmt.Appendf(nil, "%s/%x/%x", t.r.b.cfg.ClaimName, t.r.b.cfg.Generation, d.Tag()[:identityBytes])
	}
	return x
}

// movesAQueue reports whether the bridge takes over a queue of another OncemQ cluster, as in a split. Its messages may
// return to where they have been, so that a split can be undone. It makes no copies, and maxHops still ends a loop.
func (t *translator) movesAQueue() bool {
	cfg := &t.r.b.cfg
	fromOtherCluster := t.r.peers[Source].oncemq && !cfg.From.Local()
	return cfg.SkipRoutes && fromOtherCluster && !cfg.From.Topic && !cfg.To.Topic
}

// parse finds the sections of a delivery, which may be a core message from Artemis.
func (x *crossing) parse(d *client.Delivery, source *peer, requireBody bool) (err error) {
	if x.sections, err = message.ParseSections(d.Payload, message.Limits{}); err != nil || source.oncemq {
		return err
	}
	if source.isClassic() {
		return repairFromClassic(&x.sections, x.arrivedMillis, requireBody)
	}
	if d.Format() == 0 {
		return core.CheckConverted(&x.sections)
	}
	stored, err := core.FromTunnel(d.Format(), x.sections.Data(nil), maxInflated)
	if err != nil {
		return err
	}
	x.size += len(stored)
	x.sections, err = message.ParseSections(stored, message.Limits{})
	return err
}

// readExpiry sets ttlEnds and expires for a message that arrived at the given time.
func (x *crossing) readExpiry(arrived int64, source *peer) {
	sections, _ := x.sections.NumericHead()
	head := message.Head{Header: sections[0], Properties: sections[3]}
	if ttl := head.TTL(); ttl != 0 {
		x.ttlEnds = arrived + int64(ttl)
	}
	if source.oncemq {
		if left := sectionValue(x.sections.DeliveryAnnotations).Lookup(string(amqp.AnnotationExpiresIn)); left != nil {
			x.expires = arrived + min(left.Integer(), command.MaxWall)
		}
	} else if at := head.ExpiryTime(); at != 0 { // other brokers deliver the TTL that the message was sent with
		x.ttlEnds = min(x.ttlEnds, at)
	}
}

// identify returns a duplicate ID for a message from another kind of broker: a hash of the bare message, if that has a
// message-id or a duplicate ID. A run gets each message once, so an equal message in the same run is another one, and
// gets no ID.
func (t *translator) identify(s *message.Sections) []byte {
	p, err := message.DecodeProperties(s.Properties, message.Limits{})
	if err != nil || (p.MessageID == nil && sectionValue(s.ApplicationProperties).Lookup(propertyDuplicateID) == nil) {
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

// write encodes a message for the target, which must get it at once. Besides the changes of the forwarding table, it
// adds what the target needs to store the message safely and once.
func (t *translator) write(x *crossing, now time.Time) []byte {
	if x.echo {
		return nil
	}
	s := x.sections
	passage := forward.Passage{Step: forward.Bridge, Now: x.millis(now), Expires: x.ttlEnds, Place: t.place}
	passage.Apply(&s)
	s.DeliveryAnnotations = nil
	if t.r.b.cfg.TextAsBytes {
		textAsBytes(&s)
		propertiesAsText(&s)
	}
	if t.r.peers[Target].isRabbit() {
		adaptForRabbit(&s, x.otherUser && t.r.b.userIDs == userIDsRefused)
	}
	switch {
	case !t.r.peers[Target].oncemq:
		adaptForOtherBroker(&s, x.id)
	case x.id != nil:
		s.DeliveryAnnotations = message.AppendDeliveryAnnotations(nil,
			message.Map{{Key: message.Symbol(command.BridgeIDAnnotation), Value: x.id}})
	}
	return s.Join()
}

// adaptForOtherBroker makes a message durable, and gives it a body and, unless that is nil, a duplicate ID.
func adaptForOtherBroker(s *message.Sections, id []byte) {
	h, _ := message.DecodeHeader(s.Header) // ParseSections has checked it
	h.Durable = true                       // the source has promised not to lose it
	s.Header = message.AppendHeader(nil, &h)
	if id != nil {
		properties := forward.EntriesOf(s.ApplicationProperties)
		properties.Put(propertyDuplicateID, string(id))
		s.ApplicationProperties = properties.Section(message.SectionApplicationProperties)
	}
	if s.BodyKind == message.BodyNone { // AMQP requires a body, and RabbitMQ insists
		s.Body = message.AppendAMQPValue(nil, nil)
	}
}

// sectionValue returns the value of a valid section, whatever the form of its descriptor, or nil for none.
func sectionValue(section []byte) message.Encoded {
	if section == nil {
		return nil
	}
	n, _ := message.SkipValue(section[1:], message.Limits{}) // ParseSections has checked it
	return section[1+n:]
}
