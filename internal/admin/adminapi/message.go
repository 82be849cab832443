package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"time"
)

// Slice is a batch of a queue's messages, in queue order.
type Slice struct {
	// Incarnation distinguishes the queue from earlier and later queues with the same name.
	Incarnation uint64 `json:"incarnation"`
	// Next is the value of the parameter after for the following slice. More reports that more messages may
	// follow.
	Next uint64 `json:"next" format:"uint64"`
	More bool   `json:"more"`
	// Hidden reports that records were passed over which the caller may not read.
	Hidden bool `json:"hidden,omitempty"`
	// Narrowed confirms the parameters since, until, newest-first and subscription.
	Narrowed bool `json:"narrowed,omitempty"`
	// End marks the present end of the queue, for a Retry.
	End string `json:"end,omitempty"`
}

// Message is one message of a Slice.
type Message struct {
	Position uint64 `json:"position" format:"uint64"`
	// Count is the delivery count. Held reports that a consumer holds the message.
	Count uint32 `json:"count,omitempty"`
	Held  bool   `json:"held,omitempty"`
	// Delayed reports that the message is waiting for its delivery time or a redelivery delay.
	Delayed bool `json:"delayed,omitempty"`
	// Due is the delivery time of a delayed message. Backoff reports that it waits for a redelivery delay instead.
	Due     time.Time `json:"due,omitzero"`
	Backoff bool      `json:"backoff,omitempty"`
	// GroupLocked reports that a message of its group waits for a retry, or that one of its serial group is out.
	GroupLocked bool `json:"group_locked,omitempty"`
	// Expires is when the message expires in this queue, if it does.
	Expires time.Time `json:"expires,omitzero"`
	// Arrived is when the message entered the queue, to the second. It is absent for a message that was stored
	// below feature level 4.
	Arrived time.Time `json:"arrived,omitzero"`
	// Overlay is an encoded AMQP map of the annotations that were added after the message was stored. Encoded
	// is the message itself.
	Overlay []byte `json:"overlay,omitempty"`
	Encoded []byte `json:"encoded"`
}

// Send is a message to store. Encoded has all of its AMQP sections, as on the wire.
type Send struct {
	Encoded []byte `json:"encoded"`
	// Text replaces Encoded, for callers that cannot encode AMQP.
	Text *TextMessage `json:"text,omitempty"`
}

// MaxSend is the size limit of an encoded message in a Send, and of a text's body, in bytes.
const MaxSend = 512 << 10

// Browse selects a slice of a queue's messages.
type Browse struct {
	Queue, Selector string
	// Incarnation is 0 or that of an earlier slice. The slice starts after the position After.
	Incarnation, After uint64
	// NoBodies leaves Message.Encoded out.
	NoBodies bool
	Narrow   Narrowing
}

// Narrowing limits a Browse to a period or a subscription.
type Narrowing struct {
	// Since and Until are as in a ReplayRequest. They and NewestFirst need a history.
	Since, Until string
	NewestFirst  bool
	// Subscription is the ID of one of a topic's subscriptions.
	Subscription string
}

// Before returns the value for Browse.After with which a slice starts at a position, if that has a message.
func Before(position uint64) uint64 {
	if position == 1 {
		return math.MaxUint64 - 1 // the end of the next higher priority; 0 would mean the head of the queue
	}
	return position - 1
}

// Browse requests one slice and calls fn for each message. With a Failover, an interrupted slice continues on
// another node. The error is a *StatusError, fn's error, or a connection error. After a connection error the
// caller may browse again from the last position that fn saw.
func (c Client) Browse(ctx context.Context, b Browse, fn func(*Message) error) (slice Slice, err error) {
	var stopped error // fn's error, which must not cause a failover even if fn made a request
	err = c.onAnyNode(ctx, http.MethodGet, Path("queues"), func(node Client) (err error) {
		slice, err = node.browseOnce(ctx, b, func(m *Message) error {
			stopped, b.After = fn(m), m.Position
			return stopped
		})
		if stopped != nil {
			return nil
		}
		return err
	})
	return slice, cmp.Or(stopped, err)
}

func (c Client) browseOnce(ctx context.Context, b Browse, fn func(*Message) error) (Slice, error) {
	path := fmt.Sprintf("%s?incarnation=%d&after=%d&bodies=%t&selector=%s", BrowseMessages(b.Queue).path,
		b.Incarnation, b.After, !b.NoBodies, url.QueryEscape(b.Selector))
	if n := b.Narrow; n != (Narrowing{}) {
		path += fmt.Sprintf("&since=%s&until=%s&newest-first=%t&subscription=%s",
			url.QueryEscape(n.Since), url.QueryEscape(n.Until), n.NewestFirst, url.QueryEscape(n.Subscription))
	}
	resp, err := c.Open(ctx, http.MethodGet, path, nil)
	if err != nil {
		return Slice{}, err
	}
	defer func() { _ = resp.Body.Close() }() // it is only read
	for d := json.NewDecoder(resp.Body); ; {
		var x struct {
			Message
			Slice
		}
		if err := d.Decode(&x); err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return Slice{}, fmt.Errorf("reading messages of queue %q: %w", b.Queue, err)
		}
		if x.Incarnation != 0 {
			return x.Slice, nil
		}
		if err := fn(&x.Message); err != nil {
			return Slice{}, err
		}
	}
}

// TextMessage is a message with a text body, as "oncemq msg send" takes it.
type TextMessage struct {
	Body string `json:"body"`
	// ID is random if it is empty.
	ID            string `json:"id,omitempty"`
	DuplicateID   string `json:"duplicate_id,omitempty"`
	CorrelationID string `json:"correlation_id,omitempty"`
	ReplyTo       string `json:"reply_to,omitempty"`
	GroupID       string `json:"group_id,omitempty"`
	// Priority is 0 to 9. Without it, the message has the priority 4.
	Priority *uint8 `json:"priority,omitempty"`
	// Properties that look like integers are sent as integers.
	Properties map[string]string `json:"properties,omitempty"`
	// TTL and Delay are times such as 30s.
	TTL   string `json:"ttl,omitempty"`
	Delay string `json:"delay,omitempty"`
}

// Previews is a page of a queue's messages. Incarnation and Next are decimal strings, because they need all 64
// bits.
type Previews struct {
	Messages    []MessageSummary `json:"messages"`
	Incarnation string           `json:"incarnation"`
	// Next is the parameter after for the following page, or absent at the end of the queue. A page can be short or
	// empty before the end, because the work for one request is limited.
	Next string `json:"next,omitempty"`
	// Hidden reports that records were passed over which the caller may not read.
	Hidden bool `json:"hidden,omitempty"`
	// Hint names a likely slip in a selector that has matched nothing.
	Hint string `json:"hint,omitempty"`
}

// MessageDetail is one message, with a part of its body.
type MessageDetail struct {
	Message     MessageSummary `json:"message"`
	Incarnation string         `json:"incarnation"`
	// Headers are the fields of the AMQP header and properties that are set.
	Headers     map[string]string `json:"headers"`
	Annotations map[string]string `json:"annotations"`
	// PropertyTypes has the AMQP type of each property, by which selectors compare it.
	PropertyTypes map[string]string `json:"property_types,omitempty"`
	// BodyType is text, binary, none, or value for an AMQP map, list or number, which is shown as JSON.
	BodyType string `json:"body_type"`
	// Body has the bytes from BodyOffset on, out of BodyBytes.
	Body       []byte `json:"body"`
	BodyOffset uint64 `json:"body_offset"`
	BodyBytes  uint64 `json:"body_bytes"`
}

// Move is the JSON form of command.Move.
type Move struct {
	Incarnation uint64   `json:"incarnation"`
	Positions   []uint64 `json:"positions" format:"uint64"`
	// To is a queue, or topic::name for one subscription of a topic.
	To string `json:"to,omitempty"`
	// Subscription names a subscription of the topic To by its ID, which is exact even if several share a name.
	Subscription string `json:"subscription,omitempty"`
	Keep         bool   `json:"keep,omitempty"`
	// Body replaces the text or bytes of the one message, as it moves to To. It has up to 512 KiB.
	Body []byte `json:"body,omitzero"`
	// Key lets a copy be repeated: each message is copied once for it, while To remembers that among its duplicate IDs.
	// It has up to 100 bytes, and needs Keep and feature level 11.
	Key string `json:"key,omitempty"`
}

// Moved is the result of a Move.
type Moved struct {
	// Messages counts the messages that the destination stored or, without a destination, those that were
	// removed.
	Messages uint64 `json:"messages"`
	// Displaced counts further messages that left the source but that the destination dropped at once, because
	// it has a newer last value or evicts when it is full.
	Displaced uint64 `json:"displaced,omitempty"`
	// Full reports that the destination had no capacity for the remaining messages.
	Full bool `json:"full,omitempty"`
}
