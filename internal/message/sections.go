package message

import "slices"

// BodyKind is the type of a message's body sections (AMQP 1.0 3.2).
type BodyKind uint8

// The kinds of body. BodyNone is valid: a plain JMS message has no body section.
const (
	BodyNone BodyKind = iota
	BodyData
	BodySequence
	BodyValue
)

// Sections is a message split into its sections. Each slice aliases the payload and includes the section's
// descriptor, or is nil if the section is absent. The sections are validated but not decoded, so DecodeHeader,
// DecodeProperties and the other decoders can fail on them only by exceeding their limits.
type Sections struct {
	// Header and DeliveryAnnotations are the sections that a broker rewrites for each delivery.
	Header, DeliveryAnnotations []byte
	// MessageAnnotations travel with the message.
	MessageAnnotations []byte
	// Properties, ApplicationProperties and Body form the bare message, which is never re-encoded.
	Properties, ApplicationProperties []byte
	// Body spans all body sections. BodyKind is their type and BodyCount their number, which can be above 1 for
	// data and sequence sections.
	Body      []byte
	BodyKind  BodyKind
	BodyCount int
	// Footer is the optional section after the body.
	Footer []byte

	// Rest spans everything from the message annotations on, so a delivery can append it to a new header and
	// new delivery annotations. To replace the message annotations too, skip its first len(MessageAnnotations)
	// bytes.
	Rest []byte
	// Bare spans the bare message: the properties, the application properties and the body.
	Bare []byte
}

// ParseSections finds and validates the sections of a complete message in message-format 0. It reads the whole
// payload, and checks UTF-8, nesting, sizes, the field types of the header and properties, and that the
// sections are in order and not repeated. See Limits.MaxElements for how it applies the budget.
func ParseSections(payload []byte, lim Limits) (Sections, error) {
	p := sectionParser{r: newReader(payload, lim), bare: -1, rest: -1}
	for p.r.off < p.r.end && p.r.err == nil {
		p.next()
	}
	if p.r.err != nil {
		return Sections{}, p.r.err
	}
	return p.finish(), nil
}

// NumericHead returns the five sections before the body, in order and with numeric descriptors, which are the only
// ones that SplitHead finds. changed reports whether one had a symbolic descriptor.
func (s *Sections) NumericHead() (head [5][]byte, changed bool) {
	head = [...][]byte{s.Header, s.DeliveryAnnotations, s.MessageAnnotations, s.Properties, s.ApplicationProperties}
	for i, section := range head {
		if len(section) > 1 && typeOfCode[section[1]] == TypeSymbol {
			value := section[1+valueSize(section[1:], 1):]
			head[i] = append([]byte{CodeDescribed, CodeUlong8, SectionHeader + byte(i)}, value...)
			changed = true
		}
	}
	return head, changed
}

// WithHead returns the message in a new slice, with head in place of the sections before its body.
func (s *Sections) WithHead(head [5][]byte) []byte {
	return slices.Concat(append(head[:], s.Body, s.Footer)...)
}

// Join returns the message in a new slice, after the caller has replaced some of its sections.
func (s *Sections) Join() []byte {
	return s.WithHead([...][]byte{
		s.Header, s.DeliveryAnnotations, s.MessageAnnotations, s.Properties, s.ApplicationProperties,
	})
}

// sectionParser records where the parts of a message begin.
type sectionParser struct {
	r Reader
	s Sections
	// last is the descriptor of the previous section. Sections must come in the order of their codes.
	last uint64
	// rest and bare are the offsets of Sections.Rest and Sections.Bare, or -1 until they are found. bareEnd is
	// where the bare message ends.
	rest, bare, bareEnd int
}

// next reads one section.
func (p *sectionParser) next() {
	r, start := &p.r, p.r.off
	code := r.NeedDescriptor(sectionCodes, "a section that has no descriptor")
	if r.err != nil {
		return
	}
	if !p.inOrder(code) {
		return
	}
	p.last = code
	if p.rest < 0 && code >= SectionMessageAnnotations {
		p.rest = start
	}
	if p.bare < 0 && code >= SectionProperties && code <= SectionAMQPValue {
		p.bare = start
	}
	p.content(code)
	if r.err != nil {
		return
	}
	if code >= SectionProperties && code <= SectionAMQPValue {
		p.bareEnd = r.off
	}
	p.keep(code, start)
}

func (p *sectionParser) inOrder(code uint64) bool {
	switch {
	case code < SectionHeader || code > SectionFooter:
		p.r.Fail("a section that is not defined")
	case code > p.last && isBody(code) && isBody(p.last):
		p.r.Fail("a body of two kinds")
	case code > p.last, code == p.last && (code == SectionData || code == SectionAMQPSequence):
		return true
	case code == p.last:
		p.r.Fail("a section that comes twice")
	default:
		p.r.Fail("a section that comes too late")
	}
	return false
}

func isBody(code uint64) bool { return code >= SectionData && code <= SectionAMQPValue }

// content validates the value that follows a section's descriptor.
func (p *sectionParser) content(code uint64) {
	r := &p.r
	switch code {
	case SectionHeader:
		var h Header
		h.decode(r)
	case SectionProperties:
		r.checkProperties()
	case SectionApplicationProperties:
		r.checkMap(true)
	case SectionDeliveryAnnotations, SectionMessageAnnotations, SectionFooter:
		r.checkMap(false)
	case SectionData:
		r.checkType(TypeBinary, "a data section that is not a binary")
	case SectionAMQPSequence:
		r.checkType(TypeList, "a sequence section that is not a list")
	case SectionAMQPValue:
		r.skip()
	}
}

// keep stores the range of the section that began at start.
func (p *sectionParser) keep(code uint64, start int) {
	s, b := &p.s, p.r.buf[start:p.r.off:p.r.off]
	switch code {
	case SectionHeader:
		s.Header = b
	case SectionDeliveryAnnotations:
		s.DeliveryAnnotations = b
	case SectionMessageAnnotations:
		s.MessageAnnotations = b
	case SectionProperties:
		s.Properties = b
	case SectionApplicationProperties:
		s.ApplicationProperties = b
	case SectionFooter:
		s.Footer = b
	default:
		// Body sections are adjacent, so extend the range.
		s.Body = p.r.buf[start-len(s.Body) : p.r.off : p.r.off]
		s.BodyCount++
		s.BodyKind = BodyKind(code-SectionData) + BodyData
	}
}

func (p *sectionParser) finish() Sections {
	s, buf := p.s, p.r.buf
	if p.rest >= 0 {
		s.Rest = buf[p.rest:len(buf):len(buf)]
	}
	if p.bare >= 0 {
		s.Bare = buf[p.bare:p.bareEnd:p.bareEnd]
	}
	return s
}

// checkType skips a value that must be of type t.
func (r *Reader) checkType(t Type, what string) {
	c := r.byte()
	if r.err == nil && typeOfCode[c] != t {
		r.Fail(what)
		return
	}
	if r.err == nil {
		r.skipOf(c)
	}
}

// checkMap skips a map. The keys of application properties must be strings (AMQP 1.0 3.2.5). The keys of
// annotations should be symbols or ulongs (3.2.10), but that is not checked, because some clients send other
// types and the broker does not depend on it.
func (r *Reader) checkMap(stringKeys bool) {
	c := r.byte()
	if r.err == nil && typeOfCode[c] != TypeMap {
		r.Fail("a section that is not a map")
	}
	if r.err != nil {
		return
	}
	if !stringKeys {
		r.skipElements(c)
		return
	}
	r.enter()
	count, end := r.compound(c, 1)
	if count%2 != 0 {
		r.Fail("a map with an odd count")
	}
	if r.err != nil {
		return
	}
	outer := r.inside(end)
	for i := uint32(0); i < count && r.err == nil; i += 2 {
		r.checkType(TypeString, "a key of application properties that is not a string")
		r.skip()
	}
	r.outside(outer)
}
