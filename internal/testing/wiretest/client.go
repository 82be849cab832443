// Package wiretest is an OpenWire client for tests and the simulator. A [Client] behaves like the failover transport of
// ActiveMQ's Java client, without I/O or a clock. A [Conn] adds blocking calls. Nothing is safe for concurrent use.
package wiretest

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// Client is one JMS connection, which outlives its sockets. It keeps the commands that it is given.
type Client struct {
	// Greeting starts every socket. Connect sets its Host.
	Greeting openwire.WireFormatInfo
	// Login is for the caller to complete and send. Its ID is a part of all the client's other IDs.
	Login openwire.ConnectionInfo
	// Announced has the URLs of the broker's latest ConnectionControl.
	Announced []string
	// Inbox collects deliveries, and the other commands that the client does not handle, for the caller to take.
	Inbox []openwire.Command
	// PullOnly makes a replay open consumers with prefetch 0, and raise that afterwards.
	PullOnly bool

	codec       openwire.Codec
	out         []byte
	connected   bool
	lastCommand int32
	lastObject  int64
	tracker     tracker
	calls       []call
	// blocked is what waits for the next replay to end.
	blocked []func()
}

// call is a command that has been written, and awaits its response.
type call struct {
	command openwire.Command
	// repeats is set if the tracker does not replay the command.
	repeats bool
	then    func(response openwire.Command, err error)
}

// NewClient returns a client of the newest version with a "failover:" URL. name must be unique.
func NewClient(name string) *Client {
	return &Client{
		Greeting: openwire.WireFormatInfo{Version: openwire.MaxVersion},
		Login: openwire.ConnectionInfo{
			ID: openwire.ConnectionID("ID:" + name + "-1:1"), ClientID: "ID:" + name + "-0:1",
			Manageable: true, FaultTolerant: true,
		},
	}
}

// PlainHost is the host in the greeting of a client that has no token to show.
const PlainHost = "broker"

// Connect starts a new socket. url is one of Announced, whose token the client shows, or any other text.
func (c *Client) Connect(url string) {
	c.Disconnect()
	_, token, _ := strings.Cut(url, "wireFormat.host=")
	token, _, _ = strings.Cut(token, "&")
	c.Greeting.Host = cmp.Or(token, PlainHost)
	c.write(&c.Greeting)
}

// Disconnect drops the socket with its unwritten output. Calls continue to wait.
func (c *Client) Disconnect() {
	c.connected = false
	c.out = nil
}

// Connected reports whether the broker has greeted on the current socket.
func (c *Client) Connected() bool { return c.connected }

// WhenConnected calls then at once, or after the next replay.
func (c *Client) WhenConnected(then func()) {
	if c.connected {
		then()
	} else {
		c.blocked = append(c.blocked, then)
	}
}

// Post sends a command that gets no response.
func (c *Client) Post(command openwire.Command) { c.Ask(command, nil) }

// Ask sends a command, and passes its response to then. The error is an *openwire.Exception. Without a socket the
// command waits for the next one, except that an acknowledgement is dropped and counts as confirmed.
func (c *Client) Ask(command openwire.Command, then func(response openwire.Command, err error)) {
	c.lastCommand++
	*command.Head() = openwire.Header{CommandID: c.lastCommand, ResponseRequired: then != nil}
	if !c.connected && command.Type() == openwire.TypeMessageAck {
		if then != nil {
			then(&openwire.Response{}, nil)
		}
		return
	}
	c.WhenConnected(func() {
		tracked := c.tracker.track(command)
		if then != nil {
			c.calls = append(c.calls, call{command, !tracked, then})
		}
		c.write(command)
	})
}

// AbandonSends keeps the next replay from repeating the blocking sends that are unanswered.
func (c *Client) AbandonSends() {
	c.calls = slices.DeleteFunc(c.calls, func(x call) bool { return x.command.Type().IsMessage() })
}

// KeepAlive sends a heartbeat, if the broker has greeted.
func (c *Client) KeepAlive() {
	if c.connected {
		c.write(&openwire.KeepAliveInfo{})
	}
}

func (c *Client) write(command openwire.Command) { c.out = c.codec.Append(c.out, command) }

// Output returns the bytes to write, which then belong to the caller.
func (c *Client) Output() (out []byte) {
	out, c.out = c.out, nil
	return out
}

// Input handles the first frame in b, and returns its size, or 0 if it is incomplete. It does not keep b.
func (c *Client) Input(b []byte) (consumed int, err error) {
	frame, size, err := openwire.ParseFrame(b, math.MaxInt32)
	if size == 0 {
		return 0, err
	}
	frame.Fields = bytes.Clone(frame.Fields)
	command, err := c.codec.Decode(frame)
	if err != nil {
		return 0, err
	}
	c.handle(command)
	return size, nil
}

func (c *Client) handle(command openwire.Command) {
	switch p := command.(type) {
	case *openwire.WireFormatInfo:
		c.codec.Version = min(p.Version, c.Greeting.Version)
		c.replay()
	case *openwire.BrokerInfo:
	case *openwire.KeepAliveInfo:
		if p.ResponseRequired {
			p.ResponseRequired = false
			c.write(p)
		}
	case *openwire.ConnectionControl:
		if p.ConnectedBrokers != "" {
			c.Announced = strings.Split(p.ConnectedBrokers, ",")
		}
	case *openwire.Response:
		c.answer(p.CorrelationID, p, nil)
	case *openwire.IntegerResponse:
		c.answer(p.CorrelationID, p, nil)
	case *openwire.DataArrayResponse:
		c.answer(p.CorrelationID, p, nil)
	case *openwire.ExceptionResponse:
		c.answer(p.CorrelationID, p, p.Exception)
	default:
		c.Inbox = append(c.Inbox, command)
	}
}

// answer ends a call, even before the broker's greeting. A response that nobody awaits is ignored.
func (c *Client) answer(id int32, response openwire.Command, err error) {
	i := slices.IndexFunc(c.calls, func(x call) bool { return x.command.Head().CommandID == id })
	if i < 0 {
		return
	}
	ended := c.calls[i]
	c.calls = slices.Delete(c.calls, i, i+1)
	c.tracker.answered(ended.command, err)
	ended.then(response, err)
}
