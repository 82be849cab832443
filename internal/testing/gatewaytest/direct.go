package gatewaytest

import (
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// direct is a connection that calls the gateway without a wire protocol. It is its own codec, and has at most one
// producer and one consumer. The embedded interfaces are nil: the tests need only the methods below.
type direct struct {
	gateway.Codec
	n        *node
	wire     *Wire
	conn     *gateway.Conn
	session  *gateway.Session
	consumer *gateway.Consumer
	received []*gateway.Delivery
	rejected int
	out      []byte
}

func (*direct) Opened()                       {}
func (*direct) Closed(*gateway.Refusal, bool) {}
func (*direct) Memory() gateway.CodecMemory   { return gateway.CodecMemory{} }
func (*direct) Shed()                         {}
func (*direct) Held() bool                    { return false }
func (*direct) Pending() int                  { return 0 }
func (*direct) Deferrable() bool              { return false }
func (*direct) OutputFull() bool              { return false }
func (*direct) Tick(time.Time) time.Time      { return time.Time{} }

// TakeOutput returns a placeholder for the latest deliveries, because the gateway counts them as unwritten
// until there is output.
func (d *direct) TakeOutput([]byte, time.Time) (out []byte) {
	out, d.out = d.out, nil
	return out
}

type directProducer struct {
	gateway.ProducerPort
	d *direct
}

func (directProducer) Opened(*command.SenderOpened)                  {}
func (directProducer) SetCredit(uint32)                              {}
func (directProducer) Credit() uint32                                { return 1000 }
func (directProducer) Partial() (command.TxID, bool)                 { return command.TxID{}, false }
func (directProducer) Accepted(any, *gateway.Tx)                     {}
func (p directProducer) Rejected(any, *gateway.Tx, *gateway.Refusal) { p.d.rejected++ }

func (n *node) direct() *direct { return n.directAs(gateway.Anonymous) }

func (n *node) directAs(principal string) *direct {
	return n.directWith(principal, gateway.Hello{ClientID: "direct"})
}

func (n *node) directWith(principal string, hello gateway.Hello) *direct {
	d := &direct{n: n}
	n.driver.Adapter = func(c *gateway.Conn) gateway.Codec { d.conn = c; return d }
	d.wire = n.newWire(principal)
	d.conn.Open(hello)
	n.settle()
	d.session = d.conn.NewSession(nil)
	return d
}

// send sends a message to a queue, in a branch unless that is nil.
func (d *direct) send(b *gateway.Branch, queue string) {
	d.n.t.Helper()
	p, r := d.session.AddProducer(gateway.ProducerOptions{Address: queue}, directProducer{d: d})
	if r != nil {
		d.n.t.Fatal(r.Description)
	}
	d.n.settle()
	m := gateway.Message{Payload: []byte{0, 0x53, 0x77, 0x40}}
	if b == nil {
		p.Send(m)
	} else {
		b.Tx().Send(p, m)
	}
	d.n.settle()
}

const xaOK gateway.XACode = 0

func xid(name string) gateway.XID {
	return gateway.XID{Format: 7, Global: []byte(name), Branch: []byte("b")}
}

func (n *node) code(err *gateway.XAError, want gateway.XACode) {
	n.t.Helper()
	if err == nil && want != xaOK || err != nil && err.Code != want {
		n.t.Fatalf("got %+v, want code %d", err, want)
	}
}

func (d *direct) start(name string) *gateway.Branch {
	d.n.t.Helper()
	b, err := d.conn.XA().Start(xid(name), 0)
	d.n.code(err, xaOK)
	return b
}

// request is a method of gateway.XA that answers through a callback.
type request func(*gateway.XA, gateway.XID, func(*gateway.XAError))

// call makes a request, and checks that it gets exactly one answer with the wanted code.
func (d *direct) call(r request, name string, want gateway.XACode) {
	d.n.t.Helper()
	var answers []*gateway.XAError
	r(d.conn.XA(), xid(name), func(err *gateway.XAError) { answers = append(answers, err) })
	d.n.settle()
	if len(answers) != 1 {
		d.n.t.Fatalf("got %d answers, want 1", len(answers))
	}
	d.n.code(answers[0], want)
}

// recovers checks the global IDs that a recovery scan finds, separated by spaces.
func (d *direct) recovers(want string) {
	d.n.t.Helper()
	got := "no answer"
	d.conn.XA().Recover(true, func(xids []gateway.XID, err *gateway.XAError) {
		d.n.code(err, xaOK)
		var names []string
		for _, x := range xids {
			names = append(names, string(x.Global))
		}
		got = strings.Join(names, " ")
	})
	d.n.settle()
	if got != want {
		d.n.t.Fatalf("recovered %q, want %q", got, want)
	}
}
