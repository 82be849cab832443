package sniff

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// answer tells a client in its own protocol that it is not served, with text if that protocol can carry any.
func (port *Port) answer(conn io.ReadWriter, p Protocol, first []byte, text string) error {
	var b []byte
	switch p {
	case AMQP:
		return port.answerAMQP(conn, first, text)
	case AMQP091:
		// Both specifications refuse a version with the header of a supported one, and nothing else.
		b = amqp.AppendProtoHeader(nil, amqp.ProtoSASL)
	case MQTT:
		b = mqttRefusal(first, text)
	case STOMP:
		b = fmt.Appendf(nil, "ERROR\nmessage:%s\ncontent-type:text/plain\ncontent-length:%d\n\n%s\n\x00",
			bytes.ReplaceAll([]byte(text), []byte(":"), []byte(`\c`)), len(text)+1, text)
	case HTTP:
		b = fmt.Appendf(nil, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\n"+
			"Content-Length: %d\r\nConnection: close\r\n\r\n", len(text)+1)
		if !bytes.HasPrefix(first, []byte("HEAD ")) {
			b = append(b, text+"\n"...)
		}
	case TLS:
		b = []byte{21, 3, 3, 0, 2, 2, 40} // an alert record: fatal, handshake_failure
	case Unknown:
		return nil
	}
	_, err := conn.Write(b)
	return err
}

// mqttRefusal is a CONNACK that refuses the protocol version. Only MQTT 5 has room for text.
func mqttRefusal(first []byte, text string) []byte {
	const connAck, unacceptableVersion, unsupportedVersion, reasonString = 0x20, 1, 0x84, 0x1f
	if level, _ := mqttLevel(first); level != 5 {
		return []byte{connAck, 2, 0, unacceptableVersion}
	}
	properties := append(binary.BigEndian.AppendUint16([]byte{reasonString}, uint16(len(text))), text...)
	body := append(binary.AppendUvarint([]byte{0, unsupportedVersion}, uint64(len(properties))), properties...)
	return append(binary.AppendUvarint([]byte{connAck}, uint64(len(body))), body...)
}

// answerAMQP opens a connection only to close it with text. SASL cannot carry text, so it lets the client through as
// ANONYMOUS. A client that insists on its password sends none, and prints the mechanisms: the second one is for that.
func (port *Port) answerAMQP(conn io.ReadWriter, first []byte, text string) error {
	if first[4] == byte(amqp.ProtoSASL) {
		offer := &amqp.SASLMechanisms{Mechanisms: []amqp.Symbol{"ANONYMOUS", port.hint()}}
		header := amqp.AppendProtoHeader(nil, amqp.ProtoSASL)
		if _, err := conn.Write(amqp.AppendFrame(header, 0, offer, nil)); err != nil {
			return err
		}
		rest := io.MultiReader(bytes.NewReader(first[amqp.ProtoHeaderSize:]), conn)
		if err := skipFrame(rest); err != nil {
			return err
		}
		if _, err := conn.Write(amqp.AppendFrame(nil, 0, &amqp.SASLOutcome{Code: amqp.SASLCodeOK}, nil)); err != nil {
			return err
		}
		// Some clients lose what arrives together with the outcome, so wait for their next header.
		if _, err := io.CopyN(io.Discard, rest, amqp.ProtoHeaderSize); err != nil {
			return err
		}
	}
	open := amqp.NewOpen("oncemq")
	open.Properties = amqp.Map{{Key: amqp.PropConnectionEstablishmentFail, Value: true}}
	b := amqp.AppendFrame(amqp.AppendProtoHeader(nil, amqp.ProtoAMQP), 0, open, nil)
	// With this condition, a client that has several addresses goes on to the next.
	why := &amqp.Error{Condition: amqp.ErrCondConnectionForced, Description: text}
	_, err := conn.Write(amqp.AppendFrame(b, 0, &amqp.Close{Error: why}, nil))
	return err
}

// skipFrame reads past one AMQP frame, or past drainBytes of a larger one.
func skipFrame(r io.Reader) error {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, r, min(int64(binary.BigEndian.Uint32(size[:])), drainBytes)-int64(len(size)))
	return err
}
