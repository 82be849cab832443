package monitoring

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

const (
	refused        = "OncemqClientsRefused"
	password       = "pears-and-plums"
	maxConnections = 100
)

// refusals has the incidents in which clients stay refused.
var refusals = []incident{
	{"refused password", refused, changePassword, "Give the program its current password"},
	{"refused permission", refused, revokeGrant, "oncemq grant set USER ADDRESS=PERMISSIONS"},
	{"refused queue of four JMS clients", refused, missQueues, "oncemq queue create ADDRESS"},
	{"refused connection of a user", refused, limitConnections, "oncemq limit set USER connections=LIMIT"},
	{"refused size", refused, exceedMaxBytes, "oncemq queue update ADDRESS max-bytes=LIMIT"},
	{"refused at the wrong port", refused, dialTheAdminPort, "Correct the port"},
	{"refused at max-connections", "OncemqAlarm", fillNode, "Stop the program that leaks connections"},
}

// stomp logs in at a node. After an error, the socket is closed.
func stomp(ctx context.Context, n *cluster.Node, headers ...string) (*stompconn.Conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", n.AMQP)
	if err != nil {
		return nil, err
	}
	conn, err := stompconn.Open(socket, headers...)
	if err != nil {
		_ = socket.Close()
	}
	return conn, err
}

func (d drill) setPassword(verb, user, text string) {
	cluster.CLI(d, d.c.Nodes[0].Admin, text, "user", verb, user, "--password-file", "-")
}

// addShop creates a user who may send to the queue of its name.
func (d drill) addShop(name string) {
	d.setPassword("add", name, password)
	d.run(fmt.Sprintf("oncemq grant set %s %[1]s=send", name))
	d.keepWorking(name, func() {})
}

// keepOrdering connects to the next node each minute, and sends one order.
func (d drill) keepOrdering(shop, reason string, words ...string) planted {
	var accepted atomic.Bool
	turn := 0
	d.repeat(func(ctx context.Context) {
		turn++
		if conn, err := stomp(ctx, d.c.Nodes[turn%len(d.c.Nodes)], "login", shop, "passcode", password); err == nil {
			conn.Put("SEND", make([]byte, 2000), "destination", "/queue/"+shop, "content-length", "2000", "receipt", "1")
			_, err = conn.Next()
			accepted.Store(err == nil)
			_ = conn.Close()
		}
		cluster.Hold(minute)
	})
	return planted{
		object: reason, culprit: fmt.Sprintf("user %q at 127.0.0.1", shop),
		words:   append(words, "USER", shop, "ADDRESS", shop),
		resumed: func() { testkit.Await(d, "an accepted order", accepted.Load) },
	}
}

func changePassword(d drill) planted {
	d.addShop("baker")
	d.setPassword("passwd", "baker", "figs-and-dates")
	p := d.keepOrdering("baker", "login")
	p.byHand = func() { d.setPassword("passwd", "baker", password) }
	return p
}

func revokeGrant(d drill) planted {
	d.addShop("grocer")
	d.run("oncemq grant set grocer grocer=view")
	p := d.keepOrdering("grocer", "permission", "PERMISSIONS", "send")
	p.byHand = func() { d.says("oncemq queue why grocer", "lacks the send permission") }
	return p
}

func limitConnections(d drill) planted {
	d.addShop("florist")
	d.run("oncemq limit set florist connections=1")
	other, err := stomp(d.context(), d.c.Nodes[0], "login", "florist", "passcode", password)
	testkit.Must(d, err)
	d.Cleanup(func() { _ = other.Close() })
	return d.keepOrdering("florist", "connections", "LIMIT", "10")
}

func exceedMaxBytes(d drill) planted {
	d.addShop("joiner")
	d.run("oncemq policy set joiner max-bytes=1000")
	return d.keepOrdering("joiner", "too-large", "LIMIT", "1MiB")
}

func missQueues(d drill) planted {
	d.run("oncemq policy set missing.# auto-create=false stall-time=1d")
	senders := map[string]*clients.Program{}
	for client := range jmsClients {
		senders["missing."+client] = d.jms(client, "sender", "missing."+client)
	}
	const first = "missing.qpid"
	return planted{object: "not-found", culprit: first, words: []string{"ADDRESS", first}, resumed: func() {
		for queue, sender := range senders {
			if queue != first {
				d.says("oncemq status", queue)
				d.run("oncemq queue create " + queue)
			}
			sender.Expect("sent")
		}
	}}
}

func dialTheAdminPort(d drill) planted {
	var corrected atomic.Bool
	d.repeat(func(ctx context.Context) {
		if socket, err := new(net.Dialer).DialContext(ctx, "tcp", d.c.Nodes[1].Admin); err == nil {
			if !corrected.Load() {
				_, _ = stompconn.Open(socket) // it is refused
			}
			_ = socket.Close()
		}
		cluster.Hold(minute)
	})
	return planted{object: "wrong-port", culprit: "admin API", byHand: func() { corrected.Store(true) }}
}

func fillNode(d drill) planted {
	n := d.c.Nodes[2]
	var leaked []net.Conn
	for range maxConnections {
		if conn, err := stomp(d.context(), n); err == nil {
			leaked = append(leaked, conn)
		}
	}
	return planted{object: nameOf(n), culprit: "max-connections", byHand: func() {
		for _, conn := range leaked {
			testkit.Must(d, conn.Close())
		}
	}}
}
