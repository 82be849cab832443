// Package stompconn is a small STOMP 1.2 client for tests and benchmarks.
package stompconn

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

// ErrRefused is wrapped by the error for an ERROR frame.
var ErrRefused = errors.New("the broker sent ERROR")

// Conn is one connection, for one goroutine. Each of its calls waits for at most a minute.
type Conn struct {
	net.Conn
	in        stomp.Reader
	buf, rest []byte
	out       []byte
}

// Open logs in on a socket. headers are pairs of a name and a value, here and below.
func Open(socket net.Conn, headers ...string) (*Conn, error) {
	c := &Conn{Conn: socket, in: stomp.Reader{Version: stomp.V12, MaxBody: 1 << 27}, buf: make([]byte, 2*stomp.MaxHead)}
	c.Put("CONNECT", nil, append(headers, "accept-version", "1.2", "host", "localhost")...)
	_, err := c.Next()
	return c, err
}

// Put queues a frame, which the next call of Next writes.
func (c *Conn) Put(command string, body []byte, headers ...string) {
	f := stomp.Frame{Command: command, Body: body}
	for i := 0; i < len(headers); i += 2 {
		f.Add(headers[i], headers[i+1])
	}
	c.out = f.Append(c.out, stomp.V12)
}

// Next writes the queued frames, and returns the broker's next frame. That is valid until the next call.
func (c *Conn) Next() (*stomp.Frame, error) {
	err := c.SetDeadline(time.Now().Add(time.Minute))
	if err == nil && len(c.out) > 0 {
		_, err = c.Write(c.out)
		c.out = c.out[:0]
	}
	for err == nil {
		n, complete, bad := c.in.Next(c.rest)
		c.rest = c.rest[n:]
		if bad != nil {
			return nil, bad
		} else if f := &c.in.Frame; complete && f.Command == "ERROR" {
			return f, fmt.Errorf("%w: %s", ErrRefused, f.Get("message"))
		} else if complete {
			return f, nil
		}
		kept := copy(c.buf, c.rest)
		n, err = c.Read(c.buf[kept:])
		c.rest = c.buf[:kept+n]
		if n > 0 {
			err = nil
		}
	}
	return nil, err
}
