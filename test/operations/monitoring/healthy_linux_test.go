package monitoring

import (
	"context"
	"net"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// staysQuiet runs work that only looks stalled or refused, for longer than any alert needs.
func (d drill) staysQuiet() {
	const longestDelay = 20 * minute
	d.run("oncemq policy set ring max-messages=5 when-full=ring")
	d.run("oncemq queue create paused")
	d.run("oncemq queue pause paused")
	d.send("paused", 1)
	d.keepSending("ring", 100*time.Millisecond, oncemq.Message{})
	d.keepSending("delayed", time.Second, oncemq.Message{DeliveryDelay: longestDelay})
	d.keepWorking("delayed", func() {})
	d.keepSending("slow", 8*minute, oncemq.Message{})
	d.keepWorking("slow", func() { cluster.Hold(7 * minute) })
	d.run("oncemq policy set nightly stall-time=1d")
	d.send("nightly", 1)
	d.startHealthyRates()
	d.mistypeAndScan()
	d.startHealthyJMS()
	d.run("oncemq policy set # auto-create=false")
	defer d.run("oncemq policy rm #")
	for end := time.Now().Add(longestDelay * 3 / 2); time.Now().Before(end); cluster.Hold(time.Second) {
		for _, a := range d.firing() {
			if a.Labels["queue"] != "" || a.Labels["alertname"] == refused { // the alerts about nodes depend on the machine
				d.Fatal(a.text())
			}
		}
	}
	d.takes("nightly")()
	d.run("oncemq queue purge paused --yes")
	for _, queue := range []string{"ring", "delayed", "slow", "requests", "limited", "imports"} {
		d.run("oncemq policy set " + queue + " stall-time=0") // its worker ends with this test
	}
}

// startHealthyRates runs a queue that works a burst off within its max-rate, and one in which a single customer's
// import waits for its group-rate all the time.
func (d drill) startHealthyRates() {
	d.run("oncemq queue create limited max-rate=20/s")
	d.run("oncemq queue create imports group-rate=1/s")
	d.send("limited", backlog)
	d.keepSending("imports", 100*time.Millisecond, oncemq.Message{GroupID: "acme"})
	for _, queue := range []string{"limited", "imports"} {
		d.keepSending(queue, minute/4, oncemq.Message{})
		d.keepWorking(queue, func() {})
	}
}

// startHealthyJMS runs lazy listeners that follow the runbook, and senders whose libraries probe for destinations.
func (d drill) startHealthyJMS() {
	for _, l := range lazyListeners {
		d.jms(l.client, l.curedPart, l.address, l.curedSettings...)
		d.send(l.address, 20)
	}
	d.keepWorking("requests", func() {})
	for client := range jmsClients {
		d.jms(client, "sender", "requests").Expect("sent")
	}
}

// mistypeAndScan gives one wrong password, and keeps probing a port as a scanner or a load balancer does.
func (d drill) mistypeAndScan() {
	n := d.c.Nodes[0]
	d.addShop("typist")
	if _, err := stomp(d.context(), n, "login", "typist", "passcode", "paers"); err == nil {
		d.Fatal("a wrong password logs in")
	}
	d.repeat(func(ctx context.Context) {
		for _, probe := range []string{"", "GET / HTTP/1.0\r\n\r\n", "AMQP\x03\x01\x00\x00", "\r\n\r\nHELP\r\n"} {
			if socket, err := new(net.Dialer).DialContext(ctx, "tcp", n.AMQP); err == nil {
				_, _ = socket.Write([]byte(probe)) // the node may have hung up
				_ = socket.Close()
			}
		}
		cluster.Hold(minute)
	})
}
