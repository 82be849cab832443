package frontend

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

// maxName limits, in bytes, the names that a client gives to its subscriptions and transactions.
const maxName = 1024

// conn is one connection after its login. It implements gateway.Codec.
type conn struct {
	cfg *Config
	gw  *gateway.Conn
	// session is nil until CONNECTED is written.
	session *gateway.Session
	// opening is set while CONNECT waits for its answer.
	opening, wantsToken bool
	// extended is set if CONNECT has the header oncemq-client.
	extended bool
	// oldTokens are those that CONNECT gives back.
	oldTokens []command.SessionID
	// clientID is the client's own, or empty.
	clientID string

	in     stomp.Reader
	out    output
	beats  heartbeats
	sender sender
	subs   subscriptions
	txs    transactions
	// temporaries maps the client's names of its temporary queues and topics to their addresses.
	temporaries map[string]string
}

func newConn(cfg *Config, gw *gateway.Conn) *conn {
	c := &conn{cfg: cfg, gw: gw, in: stomp.Reader{MaxBody: gw.MaxMessageSize()}, temporaries: map[string]string{}}
	c.sender.c = c
	c.subs.c = c
	c.txs.c = c
	return c
}

func (c *conn) Input(b []byte, _ time.Time) (consumed int) {
	c.sender.resume()
	for !c.Held() && !c.ending() {
		n, complete, err := c.in.Next(b[consumed:])
		if err != nil {
			c.gw.LogFault(err.Error())
			c.gw.NoteRefusal("", invalid(err))
			c.out.accept(&c.in.Frame).finish(invalid(err))
		}
		consumed += n
		if !complete {
			c.sender.onPartial(&c.in.Frame)
			break
		}
		c.handle(&c.in.Frame)
		c.in.Frame.Body = nil
		c.sender.large = largeNone
	}
	if at := c.sender.checkWait(c.gw.Now()); !at.IsZero() {
		c.gw.WakeBy(at)
	}
	if c.ending() {
		return len(b)
	}
	return consumed
}

func (c *conn) handle(f *stomp.Frame) {
	if c.session == nil {
		if no := c.onConnect(f); no != nil {
			c.Refused(no)
		}
		return
	}
	r := c.out.accept(f)
	var no *gateway.Refusal
	switch name := f.Command; {
	case name == "SEND":
		no = c.sender.onSend(r, f)
	case name == "ACK", name == "NACK":
		no = c.subs.onAck(r, f)
	case name == "BEGIN":
		no = c.txs.onBegin(r, f)
	case name == "COMMIT", name == "ABORT":
		no = c.txs.onFinish(r, f)
	case name == "SUBSCRIBE":
		no = c.subs.onSubscribe(r, f)
	case name == "UNSUBSCRIBE":
		no = c.subs.onUnsubscribe(r, f)
	case name == "DISCONNECT":
		no = c.onDisconnect(r, f)
	case f.IsConnect():
		no = refusal(command.CondIllegalState, "the client is connected already")
	default:
		no = refusal(command.CondInvalid, "%.40q is not a command of STOMP clients", name)
		c.gw.LogFault(no.Description)
	}
	if no != nil {
		if f.Command == "SEND" || f.Command == "SUBSCRIBE" {
			c.gw.NoteRefusal("", no)
		}
		r.finish(no)
	}
}

func (c *conn) onConnect(f *stomp.Frame) *gateway.Refusal {
	version, ok := stomp.Negotiate(f)
	if !f.IsConnect() {
		return invalid(errNotConnected)
	} else if !ok {
		return refusal(condVersion, "the supported versions are "+stomp.AllVersions)
	}
	c.in.Version, c.out.version = version, version
	if no := c.beats.negotiate(f, version); no != nil {
		return no
	}
	var no *gateway.Refusal
	if c.oldTokens, no = tokensToClose(f); no != nil {
		return no
	}
	c.wantsToken = f.Is(headerToken)
	c.clientID = strings.Clone(f.Get("client-id"))
	hello := gateway.Hello{ClientID: c.clientID, Name: f.Get("oncemq-name")}
	if _, c.extended = f.Lookup(headerClient); c.extended {
		c.out.byCause = true
		if no = extendHello(&hello, f); no != nil {
			return no
		}
	}
	// No-local goes by the client ID, so a client without one needs one of its own.
	hello.ClientID = cmp.Or(hello.ClientID, "stomp-"+c.randomName())
	c.opening = true
	c.gw.Open(hello)
	return nil
}

// randomName returns a new UUID.
func (c *conn) randomName() string {
	var uuid [16]byte
	c.cfg.Random(uuid[:])
	return string(jms.AppendUUID(nil, uuid))
}

func (c *conn) Opened() {
	c.txs.closeTokens(c.oldTokens)
	if !c.wantsToken {
		c.connected()
		return
	}
	c.gw.NewToken(func(a gateway.Answer) {
		if a.Refusal != nil {
			c.Refused(a.Refusal)
			return
		}
		c.txs.setToken(a.Token)
		c.connected()
	})
}

func (c *conn) connected() {
	c.opening, c.session = false, c.gw.NewSession(sessionPort{})
	f := stomp.Frame{Command: "CONNECTED"}
	f.Add("version", c.out.version.String())
	f.Add("server", c.cfg.server())
	f.Add("session", fmt.Sprint(c.gw.ID()))
	f.Add("heart-beat", c.beats.header())
	if c.wantsToken {
		f.Add(headerToken, c.txs.token.String())
	}
	if c.extended {
		f.Add(headerClient, "true")
		f.Add("oncemq-outbox-reports", "true")
		f.Add(headerCluster, fmt.Sprint(c.gw.ClusterNumber()))
		if nodes := c.otherNodes(); nodes != "" {
			f.Add(headerNodes, nodes)
		}
	}
	c.out.write(&f)
	c.gw.WakeBy(c.gw.Now())
}

// sessionPort is the port of the connection's one session, which is never opened in the state.
type sessionPort struct{}

func (sessionPort) Opened(*command.SessionOpened) {}
func (sessionPort) Refused(*gateway.Refusal)      {}
func (sessionPort) Channel() uint16               { return 0 }

// Refused ends the connection with an ERROR frame, after the answers to the frames in the log. No message is at fault.
func (c *conn) Refused(no *gateway.Refusal) {
	r, unsent := c.sender.waiting.Receipt.(*request)
	if !unsent {
		r = c.out.accept(&stomp.Frame{})
	}
	r.counted = true
	r.finish(no)
}

func (c *conn) Closed(no *gateway.Refusal, _ bool) {
	c.out.end(errorFrame(no), command.EndForced, no.Description)
}

// onDisconnect gives back what the client holds before the receipt, so that its next connection finds it in the queues.
func (c *conn) onDisconnect(r *request, f *stomp.Frame) *gateway.Refusal {
	tokens, no := tokensToClose(f)
	if no != nil {
		return no
	}
	c.out.ending, r.last = true, true
	c.gw.ExpectClose(true)
	for _, k := range c.subs.all {
		k.gw.Close(gateway.Leave)
	}
	c.gw.Abandon(func(*gateway.Tx) bool { return true })
	c.txs.closeTokens(tokens)
	c.gw.Sync(r.ok)
	return nil
}

// ending reports whether the connection takes no more frames and delivers no more messages.
func (c *conn) ending() bool { return c.out.ending || c.gw.Done() }

// TakeOutput also closes the connection after its last frame. The gateway calls it only once a denial is confirmed.
func (c *conn) TakeOutput(spare []byte, now time.Time) []byte {
	c.closeIfEnded()
	b := c.out.Take(spare)
	if len(b) > 0 {
		c.beats.wrote = now
	}
	return b
}

// closeIfEnded closes the connection if its last frame is in the output.
func (c *conn) closeIfEnded() {
	if c.out.cause != 0 && !c.gw.Done() {
		c.gw.Close(c.out.cause, c.out.reason)
	}
}

func (c *conn) Held() bool {
	return !c.ending() && (c.opening || c.subs.opening() || c.sender.starved() || c.out.saturated())
}

func (c *conn) OutputFull() bool { return c.out.Full() }
func (c *conn) Pending() int     { return c.out.Len() }

func (c *conn) Memory() gateway.CodecMemory {
	return gateway.CodecMemory{
		Input: c.in.Partial() + len(c.sender.waiting.Payload), Spare: c.out.Cap() + cap(c.sender.stored),
	}
}

func (c *conn) Shed() {
	c.sender.stored = nil
	c.out.Shed()
}

// Deferrable is never true. Deliveries are encoded at once, so they must leave under the lease that admitted them.
func (*conn) Deferrable() bool { return false }
func (*conn) Flush()           {}

func (c *conn) Heartbeat() {
	if c.session != nil && c.out.Len() == 0 && c.out.cause == 0 {
		c.out.Bytes = append(c.out.Bytes, '\n')
	}
}

func (c *conn) Tick(now time.Time) (next time.Time) {
	// TakeOutput is not called while the socket is full, and the client must not keep its messages for that long.
	if c.gw.Stuck() {
		c.closeIfEnded()
	}
	if c.session == nil || c.ending() {
		return next
	}
	deadline := c.beats.deadline(c.gw.SilentSince())
	if !deadline.IsZero() && !now.Before(deadline) {
		no := refusal(command.CondForced, "the client's heart-beats have stopped")
		c.out.end(errorFrame(no), command.EndSilent, no.Description)
		c.gw.Close(command.EndSilent, no.Description)
		return next
	}
	// While the socket is not read, only a write can show that the client has gone.
	if c.beats.due(now) || (c.sender.starved() && now.Sub(c.beats.wrote) >= probeInterval) {
		c.beats.wrote = now
		c.Heartbeat()
	}
	if c.sender.starved() {
		c.gw.WakeBy(c.beats.wrote.Add(probeInterval))
	}
	c.txs.checkToken(now)
	next = c.beats.next(deadline)
	if at := c.sender.checkWait(now); !at.IsZero() && (next.IsZero() || at.Before(next)) {
		next = at
	}
	return next
}

// nameOf returns a header that names something of the client's, in memory of its own.
func nameOf(f *stomp.Frame, header string) (string, *gateway.Refusal) {
	name := f.Get(header)
	if name == "" || len(name) > maxName {
		return "", refusal(command.CondInvalid, "%s needs the header %s, with 1 to %d bytes", f.Command, header, maxName)
	}
	return strings.Clone(name), nil
}

func refusal(condition, format string, args ...any) *gateway.Refusal {
	return &gateway.Refusal{Condition: condition, Description: fmt.Sprintf(format, args...)}
}

// invalid returns the refusal for a frame that package stomp cannot take.
func invalid(err error) *gateway.Refusal {
	if errors.Is(err, stomp.ErrTooLarge) {
		return refusal(command.CondTooLarge, "%v", err)
	}
	return refusal(command.CondInvalid, "%v", err)
}
