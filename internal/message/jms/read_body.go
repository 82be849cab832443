package jms

import (
	"mime"
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message"
)

// body sets the type and content of the message. The sections determine the type, and the sender's annotation
// is used only if they are ambiguous.
func (r *reader) body(s *message.Sections) {
	m, ok := r.m, true
	switch s.BodyKind {
	case message.BodyNone:
		m.Type = r.typeOfData(nil)
		if r.declared.Set {
			m.Type = r.declared.V
		}
	case message.BodyData:
		m.Body = m.joinData(s)
		m.Type = r.typeOfData(m.Body)
	case message.BodySequence:
		m.Type = BodyStream
		for sections := values(s.Body); len(sections) > 0 && ok; {
			ok = m.readItems(valuesOf(message.ScanListSection(sections.next())), false, 0)
		}
	case message.BodyValue:
		ok = r.valueBody(s.Body)
	}
	if !ok {
		m.Type = BodyBytes
		m.Body = s.Body
		m.Items = m.Items.emptied()
	}
}

// withoutDescriptor returns the value of one valid section.
func withoutDescriptor(section []byte) message.Encoded {
	rest := values(section[1:])
	rest.next()
	return message.Encoded(rest)
}

// joinData returns the bytes of all data sections. It copies them only if there are several.
func (m *Message) joinData(s *message.Sections) []byte {
	if s.BodyCount == 1 {
		data, _ := withoutDescriptor(s.Body).Text()
		return data
	}
	all := m.Scratch()
	for sections := values(s.Body); len(sections) > 0; {
		data, _ := withoutDescriptor(sections.next()).Text()
		all = append(all, data...)
	}
	return m.Commit(all)
}

func (r *reader) typeOfData(data []byte) BodyType {
	switch {
	case string(r.contentType) == contentObject && r.declared.Or(BodyObject) == BodyObject:
		return BodyObject
	case r.declared == message.Some(BodyNone):
		return BodyNone
	case (r.declared.V == BodyText || (!r.declared.Set && isTextual(r.contentType))) && utf8.Valid(data):
		return BodyText
	}
	return BodyBytes
}

// isTextual reports whether a content type denotes text in UTF-8.
func isTextual(contentType []byte) bool {
	if len(contentType) == 0 || string(contentType) == contentBytes {
		return false
	}
	media, parameters, err := mime.ParseMediaType(string(contentType))
	charset := strings.ToLower(parameters["charset"])
	isUTF8 := charset == "" || charset == "utf-8" || charset == "us-ascii"
	if err != nil || !isUTF8 {
		return false
	}
	switch kind, subtype, _ := strings.Cut(media, "/"); subtype {
	case "json", "xml", "xml-dtd", "javascript", "ecmascript":
		return kind == "application" || kind == "text"
	default:
		return kind == "text" ||
			(kind == "application" && (strings.HasSuffix(subtype, "+json") || strings.HasSuffix(subtype, "+xml")))
	}
}

// valueBody reads an amqp-value section, and reports false if JMS has no body for it.
func (r *reader) valueBody(section []byte) bool {
	m, v := r.m, withoutDescriptor(section)
	switch v[0] {
	case message.CodeNull:
		m.Type = r.declared.Or(BodyText)
	case message.CodeString8, message.CodeString32, message.CodeSymbol8, message.CodeSymbol32:
		m.Type, m.Body = BodyText, v.Name()
	case message.CodeBinary8, message.CodeBinary32:
		m.Body, _ = v.Text()
		m.Type = r.typeOfData(m.Body)
	case message.CodeMap8, message.CodeMap32:
		m.Type = BodyMap
		return m.readItems(valuesOf(message.ScanMap(v)), true, r.nesting)
	case message.CodeList0, message.CodeList8, message.CodeList32:
		m.Type = BodyStream
		return m.readItems(valuesOf(message.ScanListSection(section)), false, 0)
	default:
		return false
	}
	return true
}

// readItems adds the elements of a list or map to m.Items, and reports false if JMS cannot express them.
func (m *Message) readItems(elements values, named bool, nesting int) bool {
	for len(elements) > 0 {
		var name []byte
		if named {
			if name = elements.next().Name(); name == nil {
				return false
			}
		}
		if len(m.Items) == MaxFields {
			return false
		}
		encoded := elements.next()
		if v, ok := m.readValue(encoded); ok {
			m.Items.Add(name, v)
		} else if nesting == 0 || !m.readNestedItem(name, encoded, nesting-1) {
			return false
		}
	}
	return true
}

// readNestedItem adds a map or list and its elements to m.Items. It reports false for any other value.
func (m *Message) readNestedItem(name []byte, v message.Encoded, nesting int) bool {
	switch v[0] {
	case message.CodeMap8, message.CodeMap32:
		entries, count := message.ScanMap(v)
		m.Items.Add(name, Value{Kind: KindMap, Bits: int64(count / 2)})
		return m.readItems(entries.Rest(), true, nesting)
	case message.CodeList0, message.CodeList8, message.CodeList32:
		items, count := message.ScanList(v)
		m.Items.Add(name, Value{Kind: KindList, Bits: int64(count)})
		return m.readItems(items.Rest(), false, nesting)
	}
	return false
}
