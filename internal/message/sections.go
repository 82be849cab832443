package message

// BodyKind says what the body of a message consists of (3.2).
type BodyKind uint8

// The kinds of body. BodyNone, no body section at all, is normal: a plain JMS message has none.
const (
	BodyNone BodyKind = iota
	BodyData
	BodySequence
	BodyValue
)

// Sections is a message in its sections, as ranges of the payload that they alias; each includes its descriptor, and nil is
// an absent section. Nothing is decoded, everything is checked: what DecodeHeader, DecodeProperties and the others read
// from them afterwards can fail by their limits alone.
type Sections struct {
	// Header and DeliveryAnnotations are those that a broker writes anew.
	Header, DeliveryAnnotations []byte
	// MessageAnnotations travel with the message.
	MessageAnnotations []byte
	// Properties, ApplicationProperties and Body are the bare message, which is never encoded again.
	Properties, ApplicationProperties []byte
	// Body is all body sections together, BodyKind what they are and BodyCount their number: more than one of data or
	// sequence is allowed.
	Body      []byte
	BodyKind  BodyKind
	BodyCount int
	// Footer is what follows the body.
	Footer []byte

	// Rest is everything from the message annotations on: it follows a new header and new delivery annotations. Without
	// its first len(MessageAnnotations) bytes it follows new message annotations too.
	Rest []byte
	// Bare is the bare message: properties, application properties, body.
	Bare []byte
}

// ParseSections finds and checks the sections of a whole message of message-format 0. All of payload is read: text for
// UTF-8, nesting, sizes, the types of header and properties; the order of sections and that none comes twice. The budget of
// elements is spent by elements without width alone.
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

// sectionParser holds where the parts of a message begin.
type sectionParser struct {
	r Reader
	s Sections
	// last is the descriptor of the section before; sections come in the order of their codes.
	last uint64
	// rest and bare are where they begin, bareEnd where the bare message ends; -1 before that is known.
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

// content checks what stands behind the descriptor.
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
		// Body sections stand one behind the other: the range grows.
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

// checkMap skips a map; the keys of application properties must be strings (3.2.5). Those of annotations should be symbols
// or ulongs (3.2.10), but clients send others and nothing here depends on it.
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
