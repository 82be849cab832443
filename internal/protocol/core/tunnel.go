package core

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// CapTunnelling makes Artemis send core messages in their own encoding, if an AMQP receiver offers it. Its conversion
// to AMQP cuts a compressed bytes message short, and loses most bodies of the core API.
const CapTunnelling message.Symbol = "AMQ_CORE_MESSAGE_TUNNELING"

// The AMQP message-formats of tunnelled messages.
const (
	// FormatTunnelled has one data section, with a size and a Message.
	FormatTunnelled = 0x468c0100
	// FormatTunnelledLarge has a data section with a Header. The other data sections are the body.
	FormatTunnelledLarge = 0x468c0200
)

// bodyEmbedded is the kind in which the nodes of an Artemis cluster wrap a message of another protocol.
const bodyEmbedded BodyKind = 7

// FromTunnel returns the stored form of a tunnelled message, as if its sender had sent it to OncemQ. data is the
// content of its data sections. It fails for any other format, and if the body inflates to more than limit bytes.
func FromTunnel(format uint32, data [][]byte, limit int) ([]byte, error) {
	if (format != FormatTunnelled && format != FormatTunnelledLarge) || len(data) == 0 {
		return nil, fmt.Errorf("cannot read a message in the message-format %#x", format)
	}
	var m Message
	c := newReader(data[0])
	c.version = Newest
	if format == FormatTunnelled {
		c.Rest = c.Sized(4)
		m.code(&c)
	} else {
		m.Header.code(&c)
		m.Body = bytes.Join(data[1:], nil)
	}
	if m.Kind == bodyEmbedded {
		c.Fail("it wraps a message of another protocol")
	}
	if c.Failed() {
		return nil, errors.New("cannot read a core message: " + c.Failure)
	}
	converter := Converter{Version: Newest}
	return converter.ToStored(nil, &m, ParseAddress(Newest, m.Address), limit)
}

// ErrConverted means that the body of a message is not the one that was sent.
var ErrConverted = errors.New("its body was damaged when Artemis converted it to AMQP: " +
	"take it from Artemis's dead-letter queue with a core client, or upgrade Artemis")

// CheckConverted returns ErrConverted if a valid AMQP message from an Artemis without tunnelling has lost its body.
func CheckConverted(s *message.Sections) error {
	const failure = "Conversion to AMQP error"
	start := s.Body[:min(len(s.Body), 2*len(failure))]
	if !bytes.Contains(s.ApplicationProperties, []byte(propertyCompressed)) && !bytes.Contains(start, []byte(failure)) {
		return nil
	}
	var m jms.Message
	if err := m.Read(s.Rest, nil, 0); err != nil {
		return err
	}
	compressed, _ := m.Properties.Get(propertyCompressed)
	size, _ := m.Properties.Get(propertyLargeSize)
	isCut := m.Type == jms.BodyBytes && compressed.Bits != 0 && int64(len(m.Body)) < size.Bits
	declared := message.SectionValue(s.MessageAnnotations).Lookup("x-opt-jms-msg-type")
	isPlain := declared != nil && declared.Integer() == int64(jms.BodyNone)
	if isCut || (isPlain && bytes.HasPrefix(m.Body, []byte(failure))) {
		return ErrConverted
	}
	return nil
}
