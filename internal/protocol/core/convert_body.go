package core

import "github.com/oncemq/oncemq/internal/message/jms"

// annotationKind marks a stored bytes message whose bytes are a core body that JMS cannot read, such as one that a
// program wrote through the core API. Its value is the BodyKind. Core consumers get the kind and the bytes unchanged.
const annotationKind = "x-opt-oncemq-core-type"

// storeBody sets the type and the content of out.
func storeBody(out *jms.Message, kind BodyKind, body []byte) {
	c := newReader(body)
	parseBody(&c, out, kind)
	if !c.Failed() && len(c.Rest) == 0 {
		return
	}
	out.Type = jms.BodyBytes
	out.Body = body
	out.Items = out.Items[:0]
	out.Annotations.Add(out.Keep(annotationKind), jms.Byte(int8(kind)))
}

// parseBody consumes a body as a JMS client writes it. An empty body is the null or empty value of its kind.
func parseBody(c *coder, out *jms.Message, kind BodyKind) {
	switch kind {
	case BodyPlain:
		out.Type = jms.BodyNone
	case BodyBytes:
		out.Type, out.Body = jms.BodyBytes, c.Take(len(c.Rest))
	case BodyText:
		out.Type = jms.BodyText
		if c.more() && c.present(false) {
			out.Body = out.FromUTF16LE(c.encodedName())
		}
	case BodyObject:
		out.Type = jms.BodyObject
		if c.more() {
			out.Body = c.Sized(4)
		}
	case BodyMap:
		out.Type = jms.BodyMap
		if c.more() {
			var entries Properties
			entries.code(c)
			entries.decode(&out.Items, out)
		}
	case BodyStream:
		out.Type = jms.BodyStream
		parseStream(c, out)
	default:
		c.Fail("the body is of an unknown kind")
	}
}

func parseStream(c *coder, out *jms.Message) {
	for c.more() && len(out.Items) < jms.MaxFields {
		var v jms.Value
		if valueType := c.Number(1); valueType != valueString {
			v = readValue(c, valueType)
		} else if c.present(false) {
			v = jms.String(out.Commit(c.readText(out.Scratch())))
		}
		out.Items.Add(nil, v)
	}
}

// deliverBody sets the kind and the body of m. It builds the body in buf if it cannot alias in's, and returns buf.
func deliverBody(m *Message, in *jms.Message, buf []byte) []byte {
	switch in.Type {
	case jms.BodyBytes:
		m.Kind, m.Body = BodyBytes, in.Body
		if kind, _ := in.Annotations.Get(annotationKind); kind.Kind == jms.KindByte {
			m.Kind = BodyKind(kind.Bits)
		}
		return buf
	case jms.BodyText:
		m.Kind = BodyText
		if in.Body == nil {
			buf = append(buf, 0)
		} else {
			buf = appendName(append(buf, 1), in.Body)
		}
	case jms.BodyObject:
		m.Kind = BodyObject
		if in.Body != nil {
			buf = appendSized(buf, in.Body)
		}
	case jms.BodyMap:
		m.Kind, buf = BodyMap, appendFields(buf, in.Items)
	case jms.BodyStream:
		m.Kind, buf = BodyStream, appendStream(buf, in.Items)
	default:
		m.Kind = BodyPlain
	}
	m.Body = buf
	return buf
}

// appendStream writes values as appendValue does, except that a string is a nullable text, and null is a null string.
func appendStream(dst []byte, items jms.Fields) []byte {
	for i := range items {
		switch v := items[i].Value; v.Kind {
		case jms.KindNull:
			dst = append(dst, valueString, 0)
		case jms.KindString:
			dst = appendText(append(dst, valueString, 1), v.Data)
		default:
			dst = appendValue(dst, v)
		}
	}
	return dst
}
