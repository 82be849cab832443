package frontend

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// A delivery-tag is incarnation ‖ message ‖ attempt, big-endian (amqp-extensions.md). That of a browser's copy lacks
// the attempt, so it is never taken for a delivery's.
const (
	tagSize     = 20
	copyTagSize = 16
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
	var pieces [3][]byte
	var tag [tagSize]byte
	e := d.Envelope()
	t := engine.Transfer{Tag: appendTag(tag[:0], e.Incarnation, e.Ref), Settled: k.presettled, Resume: e.Resumed}
	if k.browses {
		t.Tag, t.Settled = t.Tag[:copyTagSize], true // if the link's mode allows it
	}
	if tx := k.gw.Acquiring(); tx != nil {
		t.State = &transactionOf(tx).acquisition
	}
	if !e.Resumed {
		t.Payload = appendPieces(pieces[:0], d.Scratch[:0], &e, message, k.c.gw.Now(), k.c.ours)
	}
	transfer, err := k.eng.Send(t)
	if errors.Is(err, engine.ErrTooLarge) {
		return nil, gateway.ErrTooLarge
	} else if err != nil {
		return nil, err
	}
	transfer.Data = d
	return transfer, nil
}

// appendPieces appends the pieces of a delivery: a new header, which is encoded into scratch, and then the stored bytes
// after the header and the delivery annotations. The bare message is not re-encoded, except for the expiry time of one
// that has left its first queue. With tellExpiry, a message that expires gets a delivery annotation that says when.
func appendPieces(
	pieces [][]byte, scratch []byte, e *gateway.Envelope, payload []byte, now time.Time, tellExpiry bool,
) [][]byte {
	header, rest := cut(payload)
	h := message.NewHeader()
	if stored, err := message.DecodeHeader(header); err == nil {
		h = stored
	}
	h.FirstAcquirer, h.DeliveryCount = e.First, e.Count
	if h.TTL.V != 0 && e.Expires != 0 {
		// AMQP 3.2.1 wants the remainder. It stays above 0, which clients read as "never expires".
		h.TTL.V = uint32(min(max(1, e.Expires-now.UnixMilli()), int64(h.TTL.V)))
	}
	var merged []byte
	if len(e.Overlay) > 0 {
		if annotations, behind, ok := overlay(&h, rest, e.Overlay); ok {
			merged, rest = annotations, behind
		}
	}
	head := message.AppendHeader(scratch, &h)
	if tellExpiry && e.Expires != 0 {
		left := uint64(max(0, e.Expires-now.UnixMilli()))
		head = message.AppendDeliveryAnnotations(head, message.Map{{Key: amqp.AnnotationExpiresIn, Value: left}})
	}
	if merged != nil {
		return append(pieces, head, merged, rest)
	}
	return append(pieces, head, rest)
}

// The codes of the sections that a broker writes anew, as nearly everybody writes them.
const (
	sectionHeader              = 0x70
	sectionDeliveryAnnotations = 0x71
)

// cut splits a stored message, which was checked when it came, into its header section and what follows the header and
// the delivery annotations.
func cut(payload []byte) (header, rest []byte) {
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
	s, err := message.ParseSections(payload, message.Limits{}) // other descriptors than the usual ones
	if err != nil {
		return header, rest
	}
	return s.Header, s.Rest
}

// overlay merges annotations over the stored ones (modified's, a dead letter's story). A message that has left its
// first queue loses the expiry that it was sent with: clients such as Qpid JMS would discard it.
func overlay(h *message.Header, rest, encoded []byte) (merged, behind []byte, ok bool) {
	s, err := message.ParseSections(rest, message.Limits{})
	if err != nil {
		return nil, nil, false
	}
	v, _, err := message.DecodeValue(encoded, message.Limits{})
	over, isMap := v.(message.Map)
	if err != nil || !isMap {
		return nil, nil, false
	}
	stored, err := message.DecodeMessageAnnotations(s.MessageAnnotations, message.Limits{})
	if err != nil {
		return nil, nil, false
	}
	all := append(message.Map(nil), stored...)
	for _, p := range over {
		replaced := false
		for i := range all {
			if sameKey(all[i].Key, p.Key) {
				all[i].Value, replaced = p.Value, true
				break
			}
		}
		if !replaced {
			all = append(all, p)
		}
	}
	merged, behind = message.AppendMessageAnnotations(nil, all), rest[len(s.MessageAnnotations):]
	if _, moved := over.Lookup(command.DeathAnnotation); moved {
		h.TTL = message.Opt[uint32]{}
		merged, behind = append(merged, message.WithoutExpiryTime(s.Properties)...), behind[len(s.Properties):]
	}
	return merged, behind, true
}

// sameKey compares keys of annotations, which are symbols or numbers; others may not even be comparable.
func sameKey(a, b any) bool {
	switch x := a.(type) {
	case message.Symbol:
		y, ok := b.(message.Symbol)
		return ok && x == y
	case string:
		y, ok := b.(string)
		return ok && x == y
	case uint64:
		y, ok := b.(uint64)
		return ok && x == y
	}
	return false
}
