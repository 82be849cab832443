package server

import "io"

// A connection's read buffer starts at readStart bytes. It grows to readBusy if reads fill it, and further only
// for a request that does not fit.
const (
	readStart = 4 << 10
	readBusy  = 64 << 10
)

// read is the reader goroutine. It passes bytes from the socket to the driver one chunk at a time, and waits
// until the driver reports how much it has consumed. rest holds the bytes that followed the login.
func (c *conn) read(rest []byte) {
	defer c.recoverPanic("reader", func() { c.end(io.ErrUnexpectedEOF) })
	buf := make([]byte, max(readStart, len(rest)))
	n := copy(buf, rest)
	fresh := n > 0 // the buffer has bytes that the driver has not seen
	for {
		if fresh {
			c.turns.read(buf[:n])
			consumed := <-c.consumed
			if consumed < 0 {
				return
			}
			full := n == len(buf)
			n = copy(buf, buf[consumed:n])
			if full && (len(buf) < readBusy || n > 0 && consumed == 0 && len(buf) < c.maxRequest) {
				buf = append(make([]byte, 0, 2*len(buf)), buf[:n]...)
				buf = buf[:cap(buf)]
			} else if n == len(buf) {
				// This cannot happen with a valid request, because a protocol refuses an oversized one by its
				// first bytes.
				c.end(io.ErrShortBuffer)
				return
			}
		}
		k, err := c.nc.Read(buf[n:])
		n += k
		fresh = k > 0
		if err != nil {
			if fresh {
				c.turns.read(buf[:n])
				if <-c.consumed < 0 {
					return
				}
			}
			c.end(err)
			return
		}
	}
}

// end tells the loop that reading has ended.
func (c *conn) end(err error) { c.input <- chunk{err: err} }
