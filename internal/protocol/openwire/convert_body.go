package openwire

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"io"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// nullText is the length -1. The Java client sends no content for a null text, but reads this too.
const nullText = "\xff\xff\xff\xff"

// storeBody sets the type and the content of out.
func storeBody(out *jms.Message, m *Message, limit int) error {
	if m.Kind == BodyBlob {
		return Refuse(ClassJMS, "blob messages are not supported: send a BytesMessage")
	}
	content, err := plainContent(m, limit)
	if errors.Is(err, jms.ErrTooLarge) {
		return Refuse(ClassResourceAllocation, "the message is too large: its body exceeds %d bytes", limit)
	} else if err != nil {
		return Refuse(ClassMessageFormat, "the message's compressed body is corrupt: %v", err)
	}
	c := newReader(content)
	parseBody(&c, out, m.Kind)
	c.end()
	if c.Failed() {
		return Refuse(ClassMessageFormat, "the message's body cannot be stored: %s", c.Failure)
	}
	return nil
}

// InflatedSize returns the bytes of the message's content without compression, up to limit. It does not keep them.
func (p *Message) InflatedSize(limit int) int {
	size := int64(len(p.Content))
	switch {
	case !p.Compressed || size < lengthSize:
	case p.Kind == BodyBytes:
		size = int64(binary.BigEndian.Uint32(p.Content))
	default:
		return jms.InflatedSize(bytes.NewReader(p.Content), limit)
	}
	return int(min(size, int64(limit)))
}

func plainContent(m *Message, limit int) ([]byte, error) {
	switch {
	case !m.Compressed || len(m.Content) == 0:
		return m.Content, nil
	case m.Kind == BodyBytes:
		return inflateBytes(m.Content, limit)
	default:
		return jms.Inflate(nil, m.Content, limit)
	}
}

// inflateBytes reads the length and the zlib stream of a bytes message. The stream can be longer than that, because the
// Java client compresses the unused end of its buffer too.
func inflateBytes(content []byte, limit int) ([]byte, error) {
	if len(content) < lengthSize {
		return nil, io.ErrUnexpectedEOF
	}
	length := int64(binary.BigEndian.Uint32(content))
	if length > int64(limit) {
		return nil, jms.ErrTooLarge
	}
	r, err := zlib.NewReader(bytes.NewReader(content[lengthSize:]))
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(r, length))
	if err == nil && int64(len(body)) < length {
		err = io.ErrUnexpectedEOF
	}
	return body, err
}

// parseBody consumes a body. Empty content is the null or empty value of its kind.
func parseBody(c *coder, out *jms.Message, kind BodyKind) {
	switch kind {
	case BodyText:
		out.Type = jms.BodyText
		c.Rest = bytes.TrimPrefix(c.Rest, []byte(nullText))
		if len(c.Rest) > 0 {
			out.Body = c.readText(4)
		}
	case BodyMap:
		out.Type = jms.BodyMap
		out.Items = c.readMap(out.Items, valueLimits{fields: jms.MaxFields, nesting: jms.MaxNesting})
	case BodyStream:
		out.Type = jms.BodyStream
		for len(c.Rest) > 0 {
			out.Items = c.readField(out.Items, false, valueLimits{fields: jms.MaxFields})
		}
	case BodyObject:
		out.Type, out.Body = jms.BodyObject, c.Take(len(c.Rest))
	case BodyBytes:
		out.Type, out.Body = jms.BodyBytes, c.Take(len(c.Rest))
	default:
		out.Type, out.Body = jms.BodyNone, c.Take(len(c.Rest))
	}
}

// deliverBody sets the kind and content of m. It builds the content in buf if it cannot alias in's, and returns buf.
func (c *Converter) deliverBody(m *Message, in *jms.Message, buf []byte) []byte {
	switch {
	case in.Type == jms.BodyText:
		m.Kind = BodyText
		if in.Body != nil {
			buf = appendLongText(buf, in.Body)
		}
	case in.Type == jms.BodyMap:
		m.Kind = BodyMap
		if len(in.Items) > 0 {
			buf = appendMap(buf, in.Items, c.JavaClient)
		}
	case in.Type == jms.BodyStream:
		m.Kind = BodyStream
		for items := in.Items; len(items) > 0; {
			buf, items = appendValue(buf, items)
		}
	case in.Type == jms.BodyObject:
		m.Kind = BodyObject
	case in.Type == jms.BodyBytes || len(in.Body) > 0: // an application cannot read the bytes of a plain message
		m.Kind = BodyBytes
	}
	if len(buf) > 0 {
		m.Content = buf
	} else if len(in.Body) > 0 {
		m.Content = in.Body
	}
	return buf
}
