package frontend

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// A delivery-tag consists of the queue's incarnation, the message's number and the attempt, all big-endian
// (amqp-extensions.md). The tag of a browsed message has no attempt, so it cannot be mistaken for that of a
// delivery.
const (
	tagSize       = 20
	browseTagSize = 16
)

func appendTag(dst []byte, inc command.Incarnation, ref command.DeliveryRef) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(inc))
	dst = binary.BigEndian.AppendUint64(dst, ref.Message)
	return binary.BigEndian.AppendUint32(dst, ref.Attempt)
}

func parseTag(tag []byte) (u command.Unsettled, ok bool) {
	if len(tag) != tagSize {
		return u, false
	}
	u.Incarnation = command.Incarnation(binary.BigEndian.Uint64(tag))
	u.Ref.Message = binary.BigEndian.Uint64(tag[8:])
	u.Ref.Attempt = binary.BigEndian.Uint32(tag[16:])
	return u, true
}

// Deliver queues a transfer. The engine.Delivery is the gateway.Transfer, and its Data is the gateway.Delivery.
func (k *receiver) Deliver(d *gateway.Delivery, message []byte) (gateway.Transfer, error) {
	e := d.Envelope()
	t := engine.Transfer{Tag: appendTag(k.c.tag[:0], e.Incarnation, e.Ref), Settled: k.presettled, Resume: e.Resumed}
	if e.Order != 0 {
		t.Tag = binary.BigEndian.AppendUint64(t.Tag, e.Order)
	} else if k.c.wantsTagFlags && !e.Resumed {
		t.Tag = append(t.Tag, byte(k.c.tagFlags(&e)))
	}
	if k.browses {
		t.Tag, t.Settled = t.Tag[:browseTagSize], true // if the link's mode allows it
	}
	if tx := k.gw.Acquiring(); tx != nil {
		t.State = &transactionOf(tx).acquisition
	}
	if !e.Resumed {
		t.Payload = appendPieces(k.c.pieces[:0], d.Scratch[:0], &e, message, k.c.gw.ClusterTime(), k.c.resumable)
	}
	transfer, err := k.eng.Send(t)
	clear(t.Payload)
	if errors.Is(err, engine.ErrTooLarge) {
		return nil, gateway.ErrTooLarge
	} else if err != nil {
		return nil, err
	}
	transfer.Data = d
	return transfer, nil
}

func (c *conn) tagFlags(e *gateway.Envelope) (flags amqp.TagFlags) {
	if c.gw.HasRetryTimes() {
		flags |= amqp.TagRetryTimes
	}
	if e.Serial {
		flags |= amqp.TagSerial
	}
	if e.Unordered && c.gw.HasRetryTimes() {
		flags |= amqp.TagUnordered
	}
	if e.MayWait {
		flags |= amqp.TagMayWait
	}
	return flags
}

// appendPieces appends the pieces of a delivery's payload: a new header, which it encodes into scratch, and the
// stored sections that follow the header and the delivery annotations. The bare message is not re-encoded,
// except to remove the expiry time of one that has left its first queue. If withExpiry is set, a message that
// expires gets a delivery annotation with the time that it has left.
func appendPieces(
	pieces [][]byte, scratch []byte, e *gateway.Envelope, payload []byte, now time.Time, withExpiry bool,
) [][]byte {
	header, rest := splitHeader(payload)
	var merged []byte
	if len(e.Overlay) > 0 {
		header, merged, rest = applyOverlay(header, rest, e.Overlay)
	}
	h := message.NewHeader()
	if stored, err := message.DecodeHeader(header); err == nil {
		h = stored
	}
	h.FirstAcquirer, h.DeliveryCount = e.First, e.Count
	if h.TTL.V != 0 && e.Expires != 0 {
		// AMQP 3.2.1 requires the remaining TTL. It must stay above 0, which clients read as "never expires".
		h.TTL.V = uint32(min(max(1, e.Expires-now.UnixMilli()), int64(h.TTL.V)))
	}
	head := message.AppendHeader(scratch, &h)
	if withExpiry && e.Expires != 0 {
		left := uint64(max(0, e.Expires-now.UnixMilli()))
		head = message.AppendDeliveryAnnotations(head, message.Map{{Key: amqp.AnnotationExpiresIn, Value: left}})
	}
	if merged != nil {
		return append(pieces, head, merged, rest)
	}
	return append(pieces, head, rest)
}

// The numeric descriptors of the sections that the broker replaces on delivery.
const (
	sectionHeader              = 0x70
	sectionDeliveryAnnotations = 0x71
)

// splitHeader returns the header section of a stored message, and the sections after the header and the
// delivery annotations. The message was validated when it arrived.
func splitHeader(payload []byte) (header, rest []byte) {
	rest = payload
	for len(rest) > 3 && rest[0] == 0 && rest[1] == 0x53 &&
		(rest[2] == sectionHeader || rest[2] == sectionDeliveryAnnotations) {
		n, err := message.SkipValue(rest, message.Limits{})
		if err != nil {
			break
		}
		if rest[2] == sectionHeader {
			header = rest[:n]
		}
		rest = rest[n:]
	}
	if len(rest) > 3 && rest[0] == 0 && rest[1] == 0x53 && rest[2] > sectionDeliveryAnnotations {
		return header, rest
	}
	s, err := message.ParseSections(payload, message.Limits{}) // slow path, for descriptors in an unusual encoding
	if err != nil {
		return header, rest
	}
	return s.Header, s.Rest
}

// applyOverlay returns the sections of a message as its overlay changes them: the header, the message annotations with
// the properties, and the unchanged tail.
func applyOverlay(storedHeader, rest, overlay []byte) (header, merged, tail []byte) {
	s, err := message.ParseSections(rest, message.Limits{})
	if err != nil {
		return storedHeader, nil, rest
	}
	s.Header = storedHeader
	tail = rest[len(s.MessageAnnotations)+len(s.Properties):]
	forward.View(&s, overlay)
	return s.Header, slices.Concat(s.MessageAnnotations, s.Properties), tail
}
