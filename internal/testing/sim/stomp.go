package sim

import (
	"fmt"
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/protocol/stomp/frontend"
)

// The client sends a heart-beat every stompBeat, and gives its connection up after stompSilence.
const (
	stompBeat    = 2 * time.Second
	stompSilence = 6 * time.Second
)

// stompClient is a STOMP worker as the manual describes it. It names its transactions with the connection's token,
// and asks for the outcome of a commit whose receipt it has missed. It implements clientMachine and jmsSession.
type stompClient struct {
	dialer
	app     *jmsApp
	ackMode string

	in              stomp.Reader
	out             []byte
	open, connected bool // there is a socket; the subscription is made on it
	heard, beat     time.Time
	receipts        int
	calls           []stompCall // oldest first

	token  string
	number int
	// tx names the transaction once it has begun. stale is set if its connection was lost.
	tx     string
	stale  bool
	buffer []stompDelivery
	// waiting is the application's call that has to wait for the next connection.
	waiting         func()
	started, closed bool
}

// stompCall is a frame with a receipt. Its then gets the RECEIPT or ERROR, or nil if the connection was lost first.
type stompCall struct {
	receipt string
	then    func(answer *stomp.Frame)
}

type stompDelivery struct {
	ack    string
	stored []byte
}

func newSTOMPClient(w *workload, name, in, out string, transactions int) job {
	c := &stompClient{dialer: w.newDialer(name), ackMode: []string{"client", "client-individual"}[w.rng.IntN(2)]}
	c.app, c.a.m, c.a.protocol = newJMSApp(&c.dialer, in, out, transactions), c, c.adapter
	c.app.unfenced = true
	c.ended = func() bool { return c.a.dead || c.closed && !c.open }
	return c.app
}

func (c *stompClient) adapter(*node) protocol.Protocol {
	return frontend.New(frontend.Config{Random: func(b []byte) {
		for i := range b {
			b[i] = byte(c.w.rng.Uint32())
		}
	}})
}

// stompFrame returns a frame whose headers are pairs of a name and a value. Empty values are left out.
func stompFrame(command string, headers ...string) *stomp.Frame {
	f := &stomp.Frame{Command: command}
	for i := 0; i < len(headers); i += 2 {
		f.Add(headers[i], headers[i+1])
	}
	return f
}

func (c *stompClient) tell(f *stomp.Frame) { c.out = f.Append(c.out, stomp.V12) }

func (c *stompClient) call(f *stomp.Frame, then func(answer *stomp.Frame)) {
	c.receipts++
	receipt := strconv.Itoa(c.receipts)
	f.Add("receipt", receipt)
	c.tell(f)
	c.calls = append(c.calls, stompCall{receipt, then})
}

func stompResult(answer *stomp.Frame) opResult {
	switch {
	case answer == nil:
		return pending
	case answer.Command == "RECEIPT":
		return done
	}
	return undone
}

func (c *stompClient) dialed(serial uint32, err error) {
	if serial != c.serial {
		return
	} else if err != nil {
		c.redial(100 * time.Millisecond)
		return
	}
	c.open, c.heard, c.beat, c.in = true, c.now(), c.now(), stomp.Reader{Version: stomp.V12, MaxBody: socketBytes}
	beats := fmt.Sprint(stompBeat.Milliseconds()*2, ",", stompBeat.Milliseconds())
	c.tell(stompFrame("CONNECT", "accept-version", "1.2", "heart-beat", beats, "oncemq-token", "true"))
}

func (c *stompClient) subscribe() {
	prefetch := []string{"1", "4", "1000"}[c.w.rng.IntN(3)]
	f := stompFrame("SUBSCRIBE", "id", "0", "destination", c.app.in, "ack", c.ackMode, "prefetch-count", prefetch)
	c.call(f, func(answer *stomp.Frame) {
		if stompResult(answer) != done {
			return
		}
		c.w.logf("%s is on n%d", c.a.name, c.at+1)
		call := c.waiting
		c.connected, c.waiting = true, nil
		if !c.started {
			c.started = true
			c.app.start(c)
		} else if call != nil {
			call()
		}
	})
}

func (c *stompClient) hangUp() {
	c.a.hangUp(false)
	c.lost(c.serial, nil)
}

func (c *stompClient) lost(serial uint32, _ error) {
	if serial != c.serial {
		return
	}
	c.w.logf("%s lost n%d", c.a.name, c.at+1)
	calls := c.calls
	c.open = false
	c.connected = false
	c.stale = c.tx != ""
	c.out = nil
	c.calls = nil
	c.buffer = nil
	c.redial(c.w.between(time.Millisecond, 400*time.Millisecond))
	for _, call := range calls {
		call.then(nil)
	}
}

func (c *stompClient) input(serial uint32, b []byte) (consumed int) {
	for serial == c.serial {
		c.heard = c.now()
		n, complete, err := c.in.Next(b[consumed:])
		consumed += n
		if err != nil {
			c.w.fail("K14", "%s cannot read a frame: %v", c.a.name, err)
			c.hangUp()
		} else if !complete {
			return consumed
		} else {
			c.handle(&c.in.Frame)
		}
	}
	return len(b)
}

func (c *stompClient) handle(f *stomp.Frame) {
	var then func(*stomp.Frame)
	if receipt := f.Get("receipt-id"); len(c.calls) > 0 && c.calls[0].receipt == receipt {
		then = shift(&c.calls).then
	} else if receipt != "" {
		c.w.fail("K14", "%s got the receipt %s out of order", c.a.name, receipt)
	}
	switch f.Command {
	case "CONNECTED":
		c.token, c.number = f.Get("oncemq-token"), 0
		c.subscribe()
	case "MESSAGE":
		m := jms.Message{Type: jms.BodyBytes, Body: f.Body}
		c.buffer = append(c.buffer, stompDelivery{f.Get("ack"), m.Append(nil)})
	case "ERROR":
		c.w.logf("%s: %s", c.a.name, f.Get("message"))
		c.hangUp()
	}
	if then != nil {
		then(f)
	}
}

func (c *stompClient) output(serial uint32) (out []byte) {
	if serial == c.serial {
		out, c.out = c.out, nil
	}
	return out
}

func (c *stompClient) deadline() time.Time {
	if !c.open {
		return c.dialer.deadline()
	}
	return c.beat.Add(stompBeat)
}

func (c *stompClient) tick() {
	switch {
	case !c.open || c.now().Before(c.deadline()):
	case c.now().Sub(c.heard) >= stompSilence:
		c.hangUp()
	default:
		c.beat, c.out = c.now(), append(c.out, '\n')
	}
}

// work sends a SEND or an ACK. In a transaction it often does not wait for a receipt.
func (c *stompClient) work(f *stomp.Frame, then func(opResult)) {
	if c.app.transacted && c.tx == "" {
		c.number++
		c.tx = fmt.Sprint(c.token, "/", c.number)
		c.tell(stompFrame("BEGIN", "transaction", c.tx))
	}
	f.Add("transaction", c.tx)
	if c.tx != "" && c.w.chance(70) {
		c.tell(f)
		c.a.soon(0, 0, func() { then(done) })
		return
	}
	c.call(f, func(answer *stomp.Frame) { then(stompResult(answer)) })
}

func (c *stompClient) receive(then func(opResult)) []byte {
	switch {
	case c.stale:
		then(undone)
	case len(c.buffer) == 0 || !c.connected:
		then(done)
	default:
		d := shift(&c.buffer)
		c.work(stompFrame("ACK", "id", d.ack), then)
		return d.stored
	}
	return nil
}

func (c *stompClient) send(m *jms.Message, then func(opResult)) {
	if c.stale {
		then(undone)
		return
	} else if !c.connected {
		c.waiting = func() { c.send(m, then) }
		return
	}
	color, _ := m.Properties.Get("color")
	f := stompFrame("SEND", "destination", string(m.To.Name), "priority", strconv.Itoa(int(m.Priority)),
		"color", string(color.Data), "content-length", strconv.Itoa(len(m.Body)))
	f.Body = m.Body
	if m.Expiration != 0 {
		f.Add("expiration", strconv.FormatInt(m.Expiration-m.Timestamp, 10))
	}
	c.work(f, then)
}

func (c *stompClient) finish(commit bool, then func(opResult)) {
	tx, stale := c.tx, c.stale
	switch c.tx, c.stale = "", false; {
	case tx == "" || stale:
		then(undone)
	case !commit:
		c.tell(stompFrame("ABORT", "transaction", tx))
		then(undone)
	default:
		c.call(stompFrame("COMMIT", "transaction", tx), func(answer *stomp.Frame) {
			if v := stompResult(answer); v != pending {
				c.w.count("STOMP: commit")
				then(v)
				return
			}
			c.w.count("STOMP: an outcome is asked for after a failover")
			c.waiting = func() { c.ask(tx, then) }
		})
	}
}

// ask repeats its question on each connection until it has an answer.
func (c *stompClient) ask(tx string, then func(opResult)) {
	c.call(stompFrame("SEND", "destination", "$oncemq.outcome", "oncemq-tx", tx), func(answer *stomp.Frame) {
		if stompResult(answer) != done {
			c.waiting = func() { c.ask(tx, then) }
			return
		}
		// It can be expired only after a restore, or after a day.
		then(map[string]opResult{"committed": done, "rolled-back": undone, "expired": pending}[answer.Get("oncemq-outcome")])
	})
}

func (c *stompClient) prefetched() (int, bool) { return len(c.buffer), c.connected }

func (c *stompClient) close() {
	c.closed = true
	if !c.connected {
		c.hangUp()
		return
	}
	c.call(stompFrame("DISCONNECT"), func(*stomp.Frame) {})
}
