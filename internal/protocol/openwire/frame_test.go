package openwire

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// The layouts are compared with those of the Java clients in test/clients.

var (
	orders    = Destination{jms.Queue, "orders"}
	producer  = ProducerID{"ID:host-1:1", 2, 3}
	consumer  = ConsumerID{"ID:host-1:1", 2, 4}
	messageID = MessageID{Producer: producer, Sequence: 5, BrokerSequence: 6}
	local     = TransactionID{Connection: "ID:host-1:1", Value: 7}
	branch    = TransactionID{XA: true, Format: 8, Global: "\x00\xff"}
)

// samples has a command of each type.
func samples() []Command {
	m := &Message{
		Header: Header{9, true}, Kind: BodyText, Producer: producer, Destination: orders, Transaction: local,
		ID: messageID, CorrelationID: []byte{}, GroupID: []byte("\x00😀"), Content: appendLongText(nil, []byte("a")),
		ReplyTo: Destination{jms.TemporaryTopic, "ID:host-1:1:1"}, Advisory: &DestinationInfo{Remove: true},
	}
	return []Command{
		&WireFormatInfo{Version: MaxVersion, Host: "token", MaxInactivity: 30000, TCPNoDelay: true},
		&BrokerInfo{BrokerID: "b", Name: "n"}, &ConnectionInfo{ID: "c", User: "u", FailoverReconnect: true},
		&SessionInfo{ID: SessionID{"c", -1}}, &ConsumerInfo{ID: consumer, Destination: orders, Selector: "a = 1"},
		&ProducerInfo{ID: producer, WindowSize: 1}, &TransactionInfo{Transaction: branch, Op: TxPrepare},
		&DestinationInfo{Destination: orders}, &RemoveSubscriptionInfo{Subscription: "s"}, &KeepAliveInfo{},
		&ShutdownInfo{}, &RemoveInfo{Object: consumer, LastDelivered: -2}, &RemoveInfo{Object: producer},
		&RemoveInfo{Object: SessionID{"c", 1}}, &RemoveInfo{Object: ConnectionID("c")},
		&ConnectionError{Exception: Refuse(ClassJMS, "no")}, &ConsumerControl{Consumer: consumer, Prefetch: 1},
		&ConnectionControl{ConnectedBrokers: "tcp://a:1"}, &ProducerAck{Producer: producer, Size: 1},
		&MessagePull{Timeout: -1}, &MessageDispatch{Message: m}, &MessageDispatch{}, m, &Message{Kind: BodyBlob},
		&MessageAck{Kind: AckPoison, Last: messageID, PoisonCause: &Exception{}}, &Response{CorrelationID: 1},
		&ExceptionResponse{}, &IntegerResponse{Result: 3}, &DataArrayResponse{Transactions: []TransactionID{branch}},
	}
}

func decode(c *Codec, b []byte) (Command, error) {
	f, _, err := ParseFrame(b, len(b))
	if err != nil {
		return nil, err
	}
	return c.Decode(f)
}

func TestCommandsSurviveEncodingInEveryVersion(t *testing.T) {
	for c := (Codec{Version: MinVersion}); c.Version <= MaxVersion; c.Version++ {
		for _, want := range samples() {
			got, err := decode(&c, c.Append([]byte("before"), want)[len("before"):])
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("version %d: %v\n got %+v\nwant %+v", c.Version, err, got, want)
			}
		}
	}
}

func TestCommandOfAnotherLengthIsMalformed(t *testing.T) {
	c := Codec{Version: MaxVersion}
	for _, command := range samples() {
		longer := append(c.Append(nil, command)[FrameHeaderSize:], 0)
		for size := range len(longer) + 1 {
			_, err := c.Decode(Frame{command.Type(), longer[:size]})
			if errors.Is(err, ErrMalformed) == (size == len(longer)-1) {
				t.Errorf("%T with %d of %d bytes: %v", command, size, len(longer)-1, err)
			}
		}
	}
}

func TestFrameIsJudgedByItsLength(t *testing.T) {
	for input, want := range map[string]struct {
		size int
		err  error
	}{
		"\x00\x00\x00":         {},
		"\x00\x00\x00\x02a":    {},
		"\x00\x00\x00\x02abcd": {size: 6},
		"\x00\x00\x00\x03":     {err: ErrTooLarge},
		"\xff\xff\xff\xff":     {err: ErrTooLarge},
		"\x00\x00\x00\x00a":    {err: ErrMalformed},
	} {
		if _, size, err := ParseFrame([]byte(input), 6); size != want.size || !errors.Is(err, want.err) {
			t.Errorf("%q: %d, %v; want %v", input, size, err, want)
		}
	}
}

func TestDecoderNamesWhatItRefuses(t *testing.T) {
	const header, number = "\x00\x00\x00\x01\x00", "\x00\x00\x00\x01"
	c := Codec{Version: MaxVersion}
	advisory := c.Append(nil, &Message{Advisory: &DestinationInfo{}})[FrameHeaderSize:]
	options := AppendMap(nil, make(jms.Fields, maxOptions+1))
	emptyID := slices.Concat([]byte(header+"\x00\x01\x6f"), make([]byte, 10))
	for want, f := range map[string]Frame{
		"unsupported OpenWire command: type 92": {92, nil},
		"type 23 is in the wrong place":         {TypeMessage, bytes.Replace(advisory, []byte{1, 8}, []byte{1, 23}, 1)},
		"type 21 is in the wrong place":         {TypeMessageDispatch, []byte(header + "\x00\x00\x01\x15")},
		"networks of brokers":                   {TypeBrokerInfo, []byte(header + "\x00\x00\x01\x00\x01\x01\x02")},
		"wrong count":                           {TypeDataArrayResponse, []byte(header + number + "\x01\x7f\xff")},
		"contains null":                         {TypeDataArrayResponse, []byte(header + number + "\x01\x00\x01\x00")},
		"names no connection":                   {TypeRemoveInfo, []byte(header + "\x00" + number + number)},
		"not valid UTF-8":                       {TypeSessionInfo, []byte(header + "\x01\x79\x01\x00\x01\xff")},
		"does not start with ActiveMQ":          {TypeWireFormatInfo, []byte("HornetMQ")},
		"more than 256 values":                  {TypeWireFormatInfo, appendSized([]byte(Magic+number+"\x01"), options)},
		"empty ID":                              {TypeTransactionInfo, emptyID},
	} {
		if _, err := c.Decode(f); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestOverlongStringKeepsItsFrameReadable(t *testing.T) {
	var c Codec
	text := strings.Repeat("😀", 12000)
	got, err := decode(&c, c.Append(nil, &ExceptionResponse{Exception: &Exception{Text: text}}))
	if err != nil {
		t.Fatal(err)
	}
	if start := got.(*ExceptionResponse).Exception.Text; start == "" || !strings.HasPrefix(text, start) {
		t.Errorf("the text became %.20q", start)
	}
}

func TestOnlyTheClientsOwnSpellingParsesAsAMessageID(t *testing.T) {
	if got, ok := ParseMessageID("ID:host-1:1:2:3:5"); !ok || got != (MessageID{Producer: producer, Sequence: 5}) {
		t.Errorf("got %+v, %t", got, ok)
	}
	for _, text := range []string{"", "1", ":1:2:3", "ID:1:2", "ID:a:1:2:03", "ID:a:1:2:+3", "ID:AMQP_ULONG:7"} {
		if got, ok := ParseMessageID(text); ok {
			t.Errorf("%q became %+v", text, got)
		}
	}
}

// Whatever decodes can be encoded, and then keeps its bytes.
func FuzzDecode(f *testing.F) {
	for _, command := range samples() {
		f.Add((&Codec{Version: MaxVersion}).Append(nil, command)[lengthSize:], false)
	}
	f.Fuzz(func(t *testing.T, b []byte, oldest bool) {
		c := Codec{Version: MaxVersion}
		if oldest {
			c.Version = MinVersion
		}
		command, err := decode(&c, appendSized(nil, b))
		if err != nil {
			return
		}
		encoded := c.Append(nil, command)
		again, err := decode(&c, encoded)
		if err != nil || !bytes.Equal(c.Append(nil, again), encoded) {
			t.Errorf("%+v became %+v: %v", command, again, err)
		}
	})
}
