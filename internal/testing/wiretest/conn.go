package wiretest

import (
	"errors"
	"io"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// Conn is a Client on one socket, with calls that block.
type Conn struct {
	*Client
	socket io.ReadWriter
	unread []byte
	buffer [32 << 10]byte
}

// Dial moves a client to a socket, which the caller closes. It logs in, or waits for the replay of an earlier login.
// url is as for Client.Connect. The Conn is valid even with an error.
func Dial(client *Client, socket io.ReadWriter, url string) (*Conn, error) {
	c := &Conn{Client: client, socket: socket}
	c.Connect(url)
	if err := c.Await(c.Connected); err != nil || c.Login.FailoverReconnect {
		return c, err
	}
	return c, c.Do(&c.Login)
}

// Await exchanges frames until done reports true, or the socket returns an error.
func (c *Conn) Await(done func() bool) error {
	for {
		if out := c.Output(); len(out) > 0 {
			if _, err := c.socket.Write(out); err != nil {
				return err
			}
		}
		if done() {
			return nil
		}
		size, err := c.Input(c.unread)
		c.unread = c.unread[size:]
		if size == 0 && err == nil {
			size, err = c.socket.Read(c.buffer[:])
			c.unread = append(c.unread, c.buffer[:size]...)
		}
		if err != nil {
			return err
		}
	}
}

// Call sends a command and returns its response. A refusal is an *openwire.Exception.
func (c *Conn) Call(command openwire.Command) (response openwire.Command, refusal error) {
	c.Ask(command, func(r openwire.Command, err error) { response, refusal = r, err })
	if err := c.Await(func() bool { return response != nil || refusal != nil }); err != nil {
		return nil, err
	}
	return response, refusal
}

// Do calls commands in turn, up to the first error.
func (c *Conn) Do(commands ...openwire.Command) error {
	for _, command := range commands {
		if _, err := c.Call(command); err != nil {
			return err
		}
	}
	return nil
}

// Receive takes the next delivery from the Inbox, and waits for it if necessary. Any other command is an error.
func (c *Conn) Receive() (*openwire.MessageDispatch, error) {
	if err := c.Await(func() bool { return len(c.Inbox) > 0 }); err != nil {
		return nil, err
	}
	first := c.Inbox[0]
	c.Inbox = c.Inbox[1:]
	switch p := first.(type) {
	case *openwire.MessageDispatch:
		return p, nil
	case *openwire.ConnectionError:
		return nil, p.Exception
	}
	return nil, errors.New("expected a delivery, and got " + first.Type().String())
}

// Logout closes the JMS connection. The application is taken to have seen none of its unacknowledged deliveries.
func (c *Conn) Logout() error {
	return c.Do(&openwire.RemoveInfo{Object: c.Login.ID, LastDelivered: openwire.LastDeliveredUnset})
}
