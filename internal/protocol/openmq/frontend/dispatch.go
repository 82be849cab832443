package frontend

import (
	"encoding/binary"
	"fmt"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// handle acts on one packet, which is valid only during the call.
func (c *conn) handle(p *openmq.Packet) {
	switch greeted := c.hello.instance != 0; {
	case !greeted && p.Type == openmq.Hello:
		c.open(readHello(p, c.cfg), c.out.accept(p))
	case !greeted, p.Type == openmq.Hello, p.Type == openmq.Authenticate:
		c.fault(fmt.Sprintf("a %v packet came at the wrong time", p.Type))
	case p.Type.IsMessage():
		c.recovering = false
		c.producers.onMessage(p)
	case p.Type == openmq.Ping.Reply():
	default:
		c.onRequest(c.out.accept(p), p)
	}
}

func (c *conn) onRequest(r *request, p *openmq.Packet) {
	switch p.Type {
	case openmq.StartTransaction, openmq.EndTransaction, openmq.PrepareTransaction, openmq.CommitTransaction,
		openmq.RollbackTransaction, openmq.VerifyTransaction, openmq.RecoverTransaction:
		c.txs.handle(r, p)
	case openmq.Acknowledge:
		c.consumers.onAcknowledge(r, p)
	case openmq.Redeliver:
		c.consumers.onRedeliver(r, p)
	case openmq.ResumeFlow:
		c.consumers.onResumeFlow(r, p)
	case openmq.AddConsumer:
		c.consumers.onAdd(r, p)
	case openmq.DeleteConsumer:
		c.consumers.onDelete(r, p)
	case openmq.AddProducer:
		c.producers.onAdd(r, p)
	case openmq.DeleteProducer:
		c.producers.onDelete(r, p)
	case openmq.CreateSession:
		c.sessions.onCreate(r)
	case openmq.DestroySession:
		c.sessions.onDestroy(r, p)
	case openmq.Start, openmq.Stop:
		c.sessions.onStartOrStop(r, p)
	case openmq.CreateDestination:
		c.onCreateDestination(r, p)
	case openmq.DestroyDestination:
		c.onDestroyDestination(r, p)
	case openmq.VerifyDestination:
		c.browsers.onVerify(r, p)
	case openmq.Browse:
		c.browsers.onBrowse(r, p)
	case openmq.Deliver:
		c.browsers.onDeliver(r, p)
	default:
		c.onConnectionRequest(r, p)
	}
}

func (c *conn) onConnectionRequest(r *request, p *openmq.Packet) {
	switch p.Type {
	case openmq.Ping:
		r.ok()
	case openmq.GetLicense: // without this, clients up to 6.0 never fail over to another broker
		r.begin(openmq.StatusOK).Properties.AddString("imq.enable_failover", "true")
		r.send()
	case openmq.GenerateUID:
		reply := r.begin(openmq.StatusOK)
		reply.Properties.AddInt("JMQQuantity", 1)
		reply.Body = binary.BigEndian.AppendUint64(nil, uint64(randomID(c.cfg)))
		r.send()
	case openmq.SetClientID:
		c.onSetClientID(r, p)
	case openmq.Goodbye:
		c.onGoodbye(r)
	case openmq.InfoRequest:
		const reason = "consumer event notifications (INFO_REQUEST) are not supported"
		c.gw.LogRefusal(reason) // the client asks for no reply
		r.fail(openmq.StatusNotImplemented, reason)
	default:
		reason := fmt.Sprintf("the packet type %v is not supported", p.Type)
		r.fail(openmq.StatusNotImplemented, reason)
		if !r.wanted {
			c.fault(reason)
		}
	}
}

// onSetClientID claims a client ID, or gives it up if the packet has none.
func (c *conn) onSetClientID(r *request, p *openmq.Packet) {
	id, _ := p.Properties.String("JMQClientID")
	shared := p.Properties.Bool("JMQShare") || p.Properties.Has("JMQNamespace")
	c.gw.Catalog().ClaimClientID(id, shared, func(no *gateway.Refusal) {
		if no == nil {
			c.clientID, c.sharesID = id, shared
		}
		r.refuse(no)
	})
}

// onGoodbye answers once the client's work is applied and its client ID is free, so that the application can use that
// ID on any node as soon as close returns. The client closes the socket: with TLS, its close throws an exception if
// the broker is first.
func (c *conn) onGoodbye(r *request) {
	c.leaving = true
	c.gw.ExpectClose(true)
	c.sessions.endAll()
	c.txs.endAll()
	if c.clientID != "" {
		c.gw.Catalog().ClaimClientID("", false, func(*gateway.Refusal) {})
	}
	c.gw.Sync(func() {
		r.ok()
		c.leftAt = c.gw.Now()
		c.gw.WakeBy(c.leftAt.Add(goodbyeWait))
	})
}
