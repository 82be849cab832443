package forward

import (
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/message"
)

// Passage is a step after which a message is sent again. Its times are in ms since 1970.
type Passage struct {
	Step Step
	Now  int64
	// Expires is when the message's TTL ends, or 0 if that is not known.
	Expires int64
	// Delayed is set if the message's delay has not ended. Due is when it will, or 0 if that is not known.
	Delayed bool
	Due     int64
	// Place is what the step adds to the message's path.
	Place string
}

// Apply changes a valid message as the table says. A duration whose end is not known stays, and so starts again. Apply
// replaces the header, the message annotations and the properties of s, and leaves s.Rest and s.Bare as they were.
func (p *Passage) Apply(s *message.Sections) {
	h, _ := message.DecodeHeader(s.Header) // it is valid
	if p.Step.Rule(Attempts) == Cleared && (h.FirstAcquirer || h.DeliveryCount != 0) {
		h.FirstAcquirer, h.DeliveryCount = false, 0
		s.Header = message.AppendHeader(nil, &h)
	}
	if h.TTL.V != 0 && p.Expires != 0 {
		p.passTTL(s)
	}
	annotations := EntriesOf(s.MessageAnnotations)
	wasEmpty := len(annotations) == 0
	p.passDelay(&annotations)
	if path := p.Step.NextPath(string(annotations.Get(PathAnnotation).Name()), p.Place); path != "" {
		annotations.Put(message.Symbol(PathAnnotation), path)
	} else {
		annotations.Remove(PathAnnotation)
	}
	if !wasEmpty || len(annotations) > 0 {
		s.MessageAnnotations = annotations.Section(message.SectionMessageAnnotations)
	}
}

func (p *Passage) passTTL(s *message.Sections) {
	switch rule := p.Step.Rule(Expiry); {
	case rule == Remaining && p.Expires > p.Now:
		setTTL(s, uint32(min(p.Expires-p.Now, math.MaxUint32)))
	case rule == Absolute:
		annotations := EntriesOf(s.MessageAnnotations)
		annotations.Put(message.Symbol(TTLEndsAnnotation), p.Expires)
		s.MessageAnnotations = annotations.Section(message.SectionMessageAnnotations)
	case rule == Remaining: // a TTL cannot say that no time is left
		setTTL(s, 0)
		setExpiryTime(s, p.Expires)
	}
}

// TTLEndsAnnotation holds the end of an exported message's TTL, in ms since 1970.
const TTLEndsAnnotation = "x-opt-oncemq-ttl-ends"

// ResumeTTL gives an exported message the TTL that it has left at now, and reports whether it has changed s.
func ResumeTTL(s *message.Sections, now int64) bool {
	annotations := EntriesOf(s.MessageAnnotations)
	ends := annotations.Get(TTLEndsAnnotation).Integer()
	if ends <= 0 {
		return false
	}
	annotations.Remove(TTLEndsAnnotation)
	s.MessageAnnotations = annotations.Section(message.SectionMessageAnnotations)
	likeBridge := Passage{Step: Bridge, Now: now, Expires: ends}
	likeBridge.passTTL(s)
	return true
}

// ClearTTL removes an exported message's TTL and expiry time.
func ClearTTL(s *message.Sections) {
	ResumeTTL(s, 0) // this removes the annotation
	setTTL(s, 0)
	setExpiryTime(s, 0)
}

func (p *Passage) passDelay(annotations *Entries) {
	switch rule := p.Step.Rule(Delay); {
	case rule == Cleared, rule == Absolute && !p.Delayed:
		annotations.Remove(DeliveryDelay)
		// A time that has passed delays nothing, and JMS shows it as JMSDeliveryTime.
		*annotations = slices.DeleteFunc(*annotations, func(x entry) bool {
			return string(x.key.Name()) == DeliveryTime && x.value.Integer() > p.Now
		})
	case rule == Absolute && p.Due != 0:
		annotations.Remove(DeliveryDelay)
		if annotations.Get(DeliveryTime).Integer() != p.Due {
			annotations.Put(message.Symbol(DeliveryTime), p.Due)
		}
	}
}

// setTTL sets the header's ttl, or removes it for 0.
func setTTL(s *message.Sections, ms uint32) {
	ttl := message.Opt[uint32]{V: ms, Set: ms != 0}
	if h, err := message.DecodeHeader(s.Header); err == nil && h.TTL != ttl {
		h.TTL = ttl
		s.Header = message.AppendHeader(nil, &h)
	}
}

// setExpiryTime sets the absolute-expiry-time, or removes it for 0.
func setExpiryTime(s *message.Sections, ms int64) {
	at := message.Opt[message.Timestamp]{V: message.Timestamp(ms), Set: ms != 0}
	if p, err := message.DecodeProperties(s.Properties, message.Limits{}); err == nil && p.AbsoluteExpiryTime != at {
		p.AbsoluteExpiryTime = at
		s.Properties = message.AppendProperties(nil, &p)
	}
}
