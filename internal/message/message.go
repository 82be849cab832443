package message

// section reads the descriptor of one section, which must be code.
func (r *Reader) section(code uint64) {
	if r.byte() != 0x00 || r.descriptor(sectionCodes) != code {
		r.Fail("an unexpected section")
	}
}

// Finish returns the first error. Bytes that have not been read are an error too.
func (r *Reader) Finish() error {
	if r.err == nil && r.off != r.end {
		r.Fail("trailing bytes after a section")
	}
	return r.Err()
}

func decodeMapSection(section []byte, code uint64, lim Limits) (Map, error) {
	if len(section) == 0 {
		return nil, nil
	}
	r := newReader(section, lim)
	r.section(code)
	c := r.byte()
	if r.err == nil && typeOfCode[c] != TypeMap {
		r.Fail("a section that is not a map")
	}
	if r.err != nil {
		return nil, r.err
	}
	m := r.mapOf(c)
	if err := r.Finish(); err != nil {
		return nil, err
	}
	return m, nil
}

// DecodeDeliveryAnnotations decodes a delivery-annotations section, or returns nil if section is empty. Binary
// values alias section.
func DecodeDeliveryAnnotations(section []byte, lim Limits) (Map, error) {
	return decodeMapSection(section, SectionDeliveryAnnotations, lim)
}

// DecodeMessageAnnotations decodes a message-annotations section, or returns nil if section is empty. Binary
// values alias section.
func DecodeMessageAnnotations(section []byte, lim Limits) (Map, error) {
	return decodeMapSection(section, SectionMessageAnnotations, lim)
}

// DecodeApplicationProperties decodes an application-properties section, or returns nil if section is empty.
// Binary values alias section.
func DecodeApplicationProperties(section []byte, lim Limits) (Map, error) {
	return decodeMapSection(section, SectionApplicationProperties, lim)
}

// DecodeFooter decodes a footer section, or returns nil if section is empty. Binary values alias section.
func DecodeFooter(section []byte, lim Limits) (Map, error) {
	return decodeMapSection(section, SectionFooter, lim)
}

// Value decodes a body that is a single amqp-value section, as DecodeValue does. Any other body is a *DecodeError.
func (s *Sections) Value(lim Limits) (any, error) {
	r := s.ValueReader(lim)
	v := r.value()
	if err := r.Finish(); err != nil {
		return nil, err
	}
	return v, nil
}

// ValueReader returns a Reader at the value of an amqp-value body. For any other body, the Reader has already failed.
func (s *Sections) ValueReader(lim Limits) Reader {
	r := newReader(s.Body, lim)
	if s.BodyKind != BodyValue {
		r.Fail("a body that is not an amqp-value")
	}
	r.section(SectionAMQPValue)
	return r
}

// Data appends the content of each of the body's data sections to dst. It appends nothing for another kind of
// body. The slices alias the payload.
func (s *Sections) Data(dst [][]byte) [][]byte {
	if s.BodyKind != BodyData {
		return dst
	}
	r := newReader(s.Body, Limits{})
	for r.off < r.end && r.err == nil {
		r.section(SectionData)
		c := r.byte()
		if b := r.take(r.length(c)); r.err == nil {
			dst = append(dst, b)
		}
	}
	return dst
}

// Sequences decodes the body's sequence sections. It returns nil for another kind of body.
func (s *Sections) Sequences(lim Limits) ([]List, error) {
	if s.BodyKind != BodySequence {
		return nil, nil
	}
	var lists []List
	r := newReader(s.Body, lim)
	for r.off < r.end && r.err == nil {
		r.section(SectionAMQPSequence)
		c := r.byte()
		lists = append(lists, r.listOf(c))
	}
	if r.err != nil {
		return nil, r.err
	}
	return lists, nil
}

func appendSection(dst []byte, code byte) []byte { return append(dst, 0x00, 0x53, code) }

// AppendDeliveryAnnotations appends a delivery-annotations section. The keys must be symbols.
func AppendDeliveryAnnotations(dst []byte, m Map) []byte {
	return appendMap(appendSection(dst, SectionDeliveryAnnotations), m)
}

// AppendMessageAnnotations appends a message-annotations section. The keys must be symbols.
func AppendMessageAnnotations(dst []byte, m Map) []byte {
	return appendMap(appendSection(dst, SectionMessageAnnotations), m)
}

// AppendApplicationProperties appends an application-properties section. The keys must be strings, and the
// values must have simple types.
func AppendApplicationProperties(dst []byte, m Map) []byte {
	return appendMap(appendSection(dst, SectionApplicationProperties), m)
}

// AppendData appends a data section.
func AppendData(dst, data []byte) []byte {
	return appendBinary(appendSection(dst, SectionData), data)
}

// AppendSequence appends a sequence section.
func AppendSequence(dst []byte, l List) []byte {
	return AppendValue(appendSection(dst, SectionAMQPSequence), l)
}

// AppendAMQPValue appends a value section. v is anything that AppendValue accepts.
func AppendAMQPValue(dst []byte, v any) []byte {
	return AppendValue(appendSection(dst, SectionAMQPValue), v)
}

// AppendFooter appends a footer section. The keys must be symbols.
func AppendFooter(dst []byte, m Map) []byte {
	return appendMap(appendSection(dst, SectionFooter), m)
}
