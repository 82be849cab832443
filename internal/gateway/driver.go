package gateway

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxRounds limits the reads and the writes of one turn, so that a busy connection also gets to its mail and timers.
const maxRounds = 8

// Socket is what a Driver needs from its host. No method may block.
type Socket interface {
	// Now returns the current time.
	Now() time.Time
	// Write writes b, and returns false if the socket has not taken all of it. The host then writes the rest by itself,
	// and calls Driver.Wrote.
	Write(b []byte) (done bool)
	// Consumed returns the bytes of Driver.Read to the host. The first n are used up, and the rest must be passed in
	// again with more after them.
	Consumed(n int)
	// Check is called in every turn before anything is written, for the host's own checks of the peer.
	Check(now time.Time)
	// Again asks for another turn soon. Other connections call it too, on their goroutines.
	Again()
}

// Driver moves bytes and mail between a socket and an Endpoint, in the order that the Endpoint requires. The server and
// the simulator both use it. After each event, such as Read, Collect, Wrote or Tick, the host calls Turn.
type Driver struct {
	*Endpoint
	socket Socket

	input   []byte // from Read
	used    int    // how much of input is consumed
	holding bool   // input has not been returned to the host
	output  []byte // the buffer of the last write
	writing bool   // the socket has not taken all of output
}

// NewDriver returns a driver for a connection.
func NewDriver(e *Endpoint, s Socket) *Driver {
	e.c.memory.again = s.Again
	return &Driver{Endpoint: e, socket: s}
}

// Read takes bytes from the socket, and keeps them until it calls Socket.Consumed. Do not call it while Holding.
func (d *Driver) Read(b []byte, now time.Time) {
	d.input = b
	d.used = 0
	d.holding = true
	if !d.Busy() && d.at(now).memory.mayRead() {
		d.feed(now)
	}
}

// Holding reports whether the driver still has the bytes of the last Read.
func (d *Driver) Holding() bool { return d.holding }

// Discard returns held input to the host as used up, for a connection that is over.
func (d *Driver) Discard() {
	if d.holding {
		d.release(len(d.input))
	}
}

func (d *Driver) feed(now time.Time) {
	if d.holding {
		d.used += d.Input(d.input[d.used:], now)
	} else {
		d.c.codec.Input(nil, now) // it repeats a call of MayExpand
	}
	d.c.memory.granted = 0
	if d.holding && !d.Held() && !d.c.memory.expanding() {
		d.release(d.used)
	}
}

func (d *Driver) release(n int) {
	d.input, d.holding = nil, false
	d.socket.Consumed(n)
}

func (d *Driver) canFeed(now time.Time) bool {
	memory := &d.at(now).memory
	hasInput := d.holding || memory.expanding()
	if !hasInput || d.Held() || d.Busy() {
		memory.stopReading()
		return false
	}
	return memory.mayRead()
}

// Turn proposes the gathered commands and writes the output. If that has freed capacity, it continues with
// input that was held.
func (d *Driver) Turn(now time.Time) {
	for range maxRounds {
		if d.canFeed(now) {
			d.feed(now)
		}
		d.socket.Check(now)
		d.Flush(now)
		d.write(now)
		d.Flush(now)
		if !d.canFeed(now) {
			return
		}
	}
	d.socket.Again()
}

func (d *Driver) write(now time.Time) {
	for rounds := 0; !d.writing; rounds++ {
		if rounds == maxRounds {
			d.socket.Again()
			return
		}
		if !d.take() {
			return
		}
		if d.writing = !d.socket.Write(d.output); d.writing {
			d.WriteStuck(now)
		}
	}
}

// take fetches the next output. It reads the clock again, because the turn may have begun too long ago for a lease.
func (d *Driver) take() bool {
	b := d.TakeOutput(d.output[:0], d.socket.Now())
	d.output = nil
	if len(b) > 0 {
		d.output = b
	}
	return len(b) > 0
}

// Wrote reports that the socket has taken the rest of a write.
func (d *Driver) Wrote() {
	d.writing = false
	d.WriteStuck(time.Time{})
}

// Finish returns the last output of a connection that is Done, which follows any write in progress. The caller owns it.
func (d *Driver) Finish() (last []byte) {
	d.output = nil // a write in progress still uses it
	for d.take() {
		if last == nil {
			last, d.output = d.output, nil // it can be too large to copy
		} else {
			last = append(last, d.output...)
		}
	}
	d.Flush(d.socket.Now())
	return last
}

// Mail holds the events that other goroutines have queued for a connection.
type Mail struct {
	Effects  []command.Effect
	Barriers []BarrierResult
	Slices   []*command.BrowseSlice
	// EpochEnded asks for Endpoint.EndEpoch, and WindDown for Endpoint.WindDown. Stops counts the requests for
	// Endpoint.Stop, or with Move for Endpoint.Move. Reason goes with them.
	EpochEnded bool
	WindDown   bool
	Stops      int
	Move       bool
	Reason     string
}

// BarrierResult holds the arguments of Options.Barrier.
type BarrierResult struct {
	ID uint64
	OK bool
}

// Reset empties the mail, and keeps its slices for reuse.
func (m *Mail) Reset() {
	clear(m.Effects)
	clear(m.Slices)
	*m = Mail{Effects: m.Effects[:0], Barriers: m.Barriers[:0], Slices: m.Slices[:0]}
}

// Collect passes mail to the connection. Effects go before barriers, so that a barrier never confirms a denial
// that an earlier entry has invalidated.
func (d *Driver) Collect(m *Mail, now time.Time) {
	if len(m.Effects) > 0 {
		d.Effects(m.Effects, now)
	}
	for _, b := range m.Barriers {
		d.BarrierDone(b.ID, b.OK, now)
	}
	for _, s := range m.Slices {
		d.BrowseDone(s, now)
	}
	if m.EpochEnded {
		d.EndEpoch(m.Reason, now)
	}
	if m.WindDown && m.Stops == 0 {
		d.WindDown(m.Reason, now)
	}
	for range m.Stops {
		if m.Move {
			d.Move(m.Reason, now)
		} else {
			d.Stop(m.Reason, now)
		}
	}
}
