package frontend

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

var adapter = New(Config{}).Codec

// frame makes a frame from a command, headers as name:value, and perhaps a body after "=".
func frame(command string, parts ...string) *stomp.Frame {
	f := &stomp.Frame{Command: command}
	for _, part := range parts {
		if body, ok := strings.CutPrefix(part, "="); ok {
			f.Body = []byte(body)
		} else {
			name, value, _ := strings.Cut(part, ":")
			f.Add(name, value)
		}
	}
	return f
}

// client is one STOMP 1.2 connection.
type client struct {
	wire *gatewaytest.Wire
	in   stomp.Reader
	rest []byte
	// answers are the frames other than MESSAGE, and messages those that nobody has taken yet.
	answers, messages []*stomp.Frame
	receipts          int
	token, server     string
	nodes             string
	closed            bool
}

// refusedError is an ERROR frame.
type refusedError struct{ *stomp.Frame }

func (e refusedError) Error() string { return e.Get("message") }

func (e refusedError) Unwrap() error {
	return map[string]error{
		"unauthorized-access": gatewaytest.ErrDenied, "rollback": gatewaytest.ErrRolledBack,
		"resource-limit-exceeded": gatewaytest.ErrLimit, "message-size-exceeded": gatewaytest.ErrLimit,
	}[e.Get("oncemq-condition")]
}

func dial(w *gatewaytest.Wire, headers ...string) (*client, error) {
	c := &client{wire: w, in: stomp.Reader{Version: stomp.V12, MaxBody: gateway.MaxMessageSize}}
	c.tell(frame("CONNECT", append(headers, "accept-version:1.2", "oncemq-token:true")...))
	answer, err := c.answerTo("")
	if err == nil {
		c.token, c.server = answer.Get("oncemq-token"), answer.Get("server")
		c.nodes = answer.Get(headerNodes)
	}
	return c, err
}

// tell sends frames in one write.
func (c *client) tell(frames ...*stomp.Frame) {
	var b []byte
	for _, f := range frames {
		b = f.Append(b, stomp.V12)
	}
	c.exchange(b)
}

func (c *client) exchange(out []byte) {
	in, open := c.wire.Exchange(out)
	for c.rest, c.closed = append(c.rest, in...), !open; ; {
		n, complete, err := c.in.Next(c.rest)
		c.rest = c.rest[n:]
		if err != nil {
			panic(err)
		} else if !complete {
			return
		}
		f := &stomp.Frame{Command: c.in.Frame.Command, Headers: slices.Clone(c.in.Frame.Headers), Body: c.in.Frame.Body}
		if f.Command == "MESSAGE" {
			c.messages = append(c.messages, f)
		} else {
			c.answers = append(c.answers, f)
		}
	}
}

// call sends a frame with a receipt, and returns that.
func (c *client) call(command string, parts ...string) (*stomp.Frame, error) {
	c.receipts++
	receipt := strconv.Itoa(c.receipts)
	c.tell(frame(command, append(parts, "receipt:"+receipt)...))
	return c.answerTo(receipt)
}

func (c *client) do(command string, parts ...string) error {
	_, err := c.call(command, parts...)
	return err
}

func (c *client) answerTo(receipt string) (*stomp.Frame, error) {
	answers := c.answers
	c.answers = nil
	for _, f := range answers {
		if f.Get("receipt-id") == receipt && f.Command == "ERROR" {
			return f, refusedError{f}
		} else if f.Get("receipt-id") == receipt {
			return f, nil
		}
	}
	if c.closed {
		return nil, gatewaytest.ErrClosed
	}
	return nil, gatewaytest.ErrNoAnswer
}

// take returns the messages that have arrived.
func (c *client) take() (messages []*stomp.Frame) {
	c.tell()
	messages, c.messages = c.messages, nil
	return messages
}

// user is a client whose methods fail the test.
type user struct {
	*client
	t *testing.T
}

func connect(t *testing.T, b *gatewaytest.Broker, headers ...string) user {
	t.Helper()
	return connectAs(t, b, gateway.Anonymous, headers...)
}

func connectAs(t *testing.T, b *gatewaytest.Broker, principal string, headers ...string) user {
	t.Helper()
	c, err := dial(b.Connect(principal), headers...)
	if err != nil {
		t.Fatal(err)
	}
	return user{c, t}
}

func (u user) ok(command string, parts ...string) *stomp.Frame {
	u.t.Helper()
	answer, err := u.call(command, parts...)
	if err != nil {
		u.t.Fatalf("%s %q: %v", command, parts, err)
	}
	return answer
}

// refused checks that a frame gets an ERROR with a text, and that the connection ends.
func (u user) refused(text, command string, parts ...string) *stomp.Frame {
	u.t.Helper()
	answer, err := u.call(command, parts...)
	if !strings.Contains(fmt.Sprint(err), text) || !u.closed {
		u.t.Fatalf("%s %q: %v, closed: %v; want %q", command, parts, err, u.closed, text)
	}
	return answer
}

func (u user) fill(destination string, texts ...string) {
	u.t.Helper()
	for _, text := range texts {
		u.ok("SEND", "destination:"+destination, "="+text)
	}
}

// expect checks the bodies that have arrived, with a * after each that has failed before.
func (u user) expect(want string) []*stomp.Frame {
	u.t.Helper()
	var got []string
	messages := u.take()
	for _, f := range messages {
		got = append(got, string(f.Body)+map[bool]string{true: "*"}[f.Get("JMSXDeliveryCount") > "1"])
	}
	if strings.Join(got, " ") != want {
		u.t.Fatalf("received %q, want %q", got, want)
	}
	return messages
}

func id(message *stomp.Frame) string { return "id:" + message.Get("ack") }
