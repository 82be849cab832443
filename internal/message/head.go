package message

import "encoding/binary"

// Head is the sections before a message's body. Each includes its descriptor and aliases the message, and an absent
// section is nil.
type Head struct {
	Header, DeliveryAnnotations, MessageAnnotations, Properties, ApplicationProperties []byte
	// Size is the length of the head in bytes.
	Size int
}

// The positions of fields in the header and in the properties.
const (
	headerPriority = 1
	headerTTL      = 2

	propertyMessageID     = 0
	propertyUserID        = 1
	propertyTo            = 2
	propertySubject       = 3
	propertyReplyTo       = 4
	propertyExpiryTime    = 8
	propertyGroupID       = 10
	propertyGroupSequence = 11
)

// SplitHead finds the head of a message by the sizes of its sections. Unlike ParseSections, it validates nothing and
// never fails: the body begins at the first bytes that are not a head section in order, with a numeric descriptor.
func SplitHead(message []byte) (h Head) {
	last := byte(0)
	for {
		rest := message[h.Size:]
		code, at := sectionStart(rest)
		if code < SectionHeader || code > SectionApplicationProperties || code <= last {
			return h
		}
		n := valueSize(rest[at:], 2)
		if n == 0 {
			return h
		}
		section := rest[:at+n]
		switch code {
		case SectionHeader:
			h.Header = section
		case SectionDeliveryAnnotations:
			h.DeliveryAnnotations = section
		case SectionMessageAnnotations:
			h.MessageAnnotations = section
		case SectionProperties:
			h.Properties = section
		case SectionApplicationProperties:
			h.ApplicationProperties = section
		}
		last = code
		h.Size += len(section)
	}
}

// sectionStart returns the numeric descriptor at the start of b and the offset of its value, or zeros if there is none.
func sectionStart(b []byte) (code byte, at int) {
	switch {
	case len(b) > 3 && b[0] == CodeDescribed && b[1] == CodeUlong8:
		return b[2], 3
	case len(b) > 10 && b[0] == CodeDescribed && b[1] == CodeUlong && binary.BigEndian.Uint64(b[2:]) <= 0xff:
		return b[9], 10
	}
	return 0, 0
}

// CutSection splits the first section off b. code is 0 for an unknown descriptor, and value is nil if b does not begin
// with a section.
func CutSection(b []byte) (code byte, value Encoded, rest []byte) {
	if len(b) == 0 || b[0] != CodeDescribed {
		return 0, nil, nil
	}
	c := Cursor{b[1:]}
	descriptor, value := c.NextPair()
	if code, _ = sectionStart(b); code == 0 {
		code = byte(sectionCodes[string(descriptor.Name())])
	}
	return code, value, c.left
}

// SectionValue returns a section of a Head without its descriptor. It returns nil for an absent section.
func SectionValue(section []byte) Encoded {
	_, at := sectionStart(section)
	return section[at:]
}

// listField returns the field at a position in a section that is a list, or nil.
func listField(section []byte, position uint32) Encoded {
	fields, count := elements(SectionValue(section), CodeList8)
	if position >= count {
		return nil
	}
	for range position {
		fields.NextEncoded()
	}
	return fields.NextEncoded()
}

// Priority returns the header's priority, or DefaultPriority if it has none.
func (h *Head) Priority() uint8 {
	if v := listField(h.Header, headerPriority); len(v) == 2 && v[0] == CodeUbyte {
		return v[1]
	}
	return DefaultPriority
}

// TTL returns the header's time to live in milliseconds, or 0 if it has none.
func (h *Head) TTL() uint32 { return listField(h.Header, headerTTL).Uint() }

// ExpiryTime returns the absolute-expiry-time in milliseconds since 1970, or 0 if it is absent or earlier than that.
func (h *Head) ExpiryTime() int64 {
	if v := listField(h.Properties, propertyExpiryTime); v != nil && v[0] == CodeTimestamp {
		return v.Integer()
	}
	return 0
}

// MessageID returns the message-id, or nil if it is absent, null or a described value.
func (h *Head) MessageID() Encoded {
	if v := listField(h.Properties, propertyMessageID); v != nil && !v.IsNull() && v[0] != CodeDescribed {
		return v
	}
	return nil
}

// UserID returns the user-id, which is empty if the message has none.
func (h *Head) UserID() []byte {
	user, _ := listField(h.Properties, propertyUserID).Text()
	return user
}

// To returns the address that the sender has named, which is empty if the message has none.
func (h *Head) To() []byte {
	address, _ := listField(h.Properties, propertyTo).Text()
	return address
}

// ReplyTo returns the reply-to, which is empty if the message has none.
func (h *Head) ReplyTo() []byte {
	address, _ := listField(h.Properties, propertyReplyTo).Text()
	return address
}

// Subject returns the subject, which is empty if the message has none.
func (h *Head) Subject() []byte {
	subject, _ := listField(h.Properties, propertySubject).Text()
	return subject
}

// GroupID returns the group-id, which is empty if the message has none.
func (h *Head) GroupID() []byte {
	id, _ := listField(h.Properties, propertyGroupID).Text()
	return id
}

// GroupSequence returns the group-sequence, or 0 if the message has none.
func (h *Head) GroupSequence() uint32 { return listField(h.Properties, propertyGroupSequence).Uint() }

// Property returns the first application property with the given name, or nil. The section must pass the checks of
// Encoded.Entries.
func (h *Head) Property(name string) Encoded {
	entries := SectionValue(h.ApplicationProperties).Entries()
	return entries.find(name)
}
