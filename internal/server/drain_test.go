package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// refuses reports whether the listener refuses a new connection, or closes it at once.
func (n *node) refuses() bool {
	n.t.Helper()
	nc, err := net.Dial("tcp", n.s.Addr().String())
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	defer nc.Close()
	_ = nc.SetReadDeadline(time.Now().Add(testkit.Patience))
	_, _ = nc.Write(amqp.AppendProtoHeader(nil, amqp.ProtoSASL)) // an admitted client would get an answer
	_, err = nc.Read(make([]byte, 1))
	return err != nil && !isTimeout(err)
}

// A drain closes all connections with amqp:connection:forced, spread over the given time, and admits no client
// until it is undone.
func TestDrain(t *testing.T) {
	const count, over = 4, 80 * time.Millisecond
	n := start(t)
	var all []*client
	for i := range count {
		all = append(all, n.connect(fmt.Sprint("c", i)))
	}
	n.dial() // this one stays in the SASL handshake
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	n.waiting(1)
	began := time.Now()
	drained := make(chan error, 1)
	go func() { drained <- n.s.Drain(ctx, over, 0) }()
	for _, c := range all {
		if ev := c.await(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionForced {
			t.Fatalf("closed with %v", ev.Err)
		}
		_ = c.nc.Close()
	}
	if err := <-drained; err != nil || n.s.Stats().Connections != 0 || !n.s.Drained() {
		t.Fatalf("%v; %d connections are left", err, n.s.Stats().Connections)
	}
	if took := time.Since(began); took < over/2 {
		t.Errorf("all at once, within %v", took)
	}
	if !n.refuses() {
		t.Error("a drained node lets a client in")
	}
	n.s.Undrain()
	n.connect("again")
}

// Shed ends the given number of connections, which cannot come back at once. The others stay open.
func TestShed(t *testing.T) {
	n := start(t)
	for i := range 5 {
		n.connect(fmt.Sprint("c", i))
	}
	began := time.Now()
	if err := n.s.Shed(t.Context(), 2, time.Millisecond, 0); err != nil {
		t.Fatal(err)
	}
	kept := 0
	n.s.mu.Lock()
	for c := range n.s.all {
		if !c.toldToEnd {
			kept++
		}
	}
	n.s.mu.Unlock()
	if kept != 3 {
		t.Errorf("%d were not told to end, want 3", kept)
	}
	testkit.Await(t, "the node to admit a client", func() bool { return !n.refuses() })
	if took := time.Since(began); took < refuseAfterShed {
		t.Errorf("a connection that was shed may come back after %v", took)
	}
	n.connect("another")
	if err := n.s.Shed(t.Context(), 0, time.Second, 0); err != nil {
		t.Error(err)
	}
}

// A drain without connections returns at once.
func TestDrainWithoutConnections(t *testing.T) {
	n := start(t)
	if err := n.s.Drain(t.Context(), time.Hour, 0); err != nil {
		t.Error(err)
	}
}

// A drain redirects a client that is known to follow redirects, and only closes the others. A stopping node
// redirects no client, because all nodes may be stopping.
// Rows 19.
func TestDrainRedirectsClientsThatFollowRedirects(t *testing.T) {
	n := start(t, withServers)
	product := func(name string) *client {
		c := &client{t: t, nc: n.dial(), eng: engine.New(engine.Config{})}
		o := amqp.NewOpen(name)
		o.Properties = message.Map{{Key: amqp.PropProduct, Value: name}}
		if err := c.eng.Open(*o); err != nil {
			t.Fatal(err)
		}
		c.await(engine.Opened)
		return c
	}
	jms, other := product("QpidJMS"), product("go-amqp")
	drained := make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	go func() { drained <- n.s.Drain(ctx, 0, 0) }()
	ev := jms.await(engine.Closed)
	if ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionRedirect {
		t.Fatalf("closed with %v", ev.Err)
	}
	host, _ := ev.Err.AMQP.Info.Lookup(string(amqp.InfoNetworkHost))
	port, _ := ev.Err.AMQP.Info.Lookup(string(amqp.InfoPort))
	if at := fmt.Sprint(host, ":", port); at != "10.0.0.2:5672" && at != "10.0.0.3:5673" {
		t.Errorf("redirected to %s", at)
	}
	if ev := other.await(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionForced {
		t.Errorf("closed with %v", ev.Err)
	}
	_, _ = jms.nc.Close(), other.nc.Close()
	if err := <-drained; err != nil {
		t.Fatal(err)
	}
	n.s.Undrain()
	jms = product("QpidJMS")
	go n.stop()
	if ev := jms.await(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionForced {
		t.Errorf("a node that stops: closed with %v", ev.Err)
	}
}

// awaitServing waits until the node accepts connections again.
func (n *node) awaitServing() {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), testkit.Patience)
	defer cancel()
	if err := n.s.waitUntil(ctx, n.s.canServe); err != nil {
		n.t.Fatalf("the node does not take connections again: %v", err)
	}
}

// A client that is shed must not find the node open again when it leaves at last.
func TestShedWaitsForAClientThatHoldsAMessage(t *testing.T) {
	n := start(t)
	c := n.connect("worker")
	session := c.begin()
	sender := c.sender(session, "s", "q")
	c.send(sender, text("held"))
	c.receiver(session, "r", "q", 1)
	held := c.await(engine.Received).Delivery
	shed := make(chan error, 1)
	go func() { shed <- n.s.Shed(t.Context(), 1, 0, time.Hour) }()
	testkit.Await(t, "the client to be told", func() bool {
		n.s.mu.Lock()
		defer n.s.mu.Unlock()
		return slices.ContainsFunc(slices.Collect(maps.Keys(n.s.all)), func(c *conn) bool { return c.toldToEnd })
	})
	c.send(sender, text("result"))
	if len(shed) > 0 {
		t.Error("Shed has returned while its client is connected")
	}
	held.Dispose(&amqp.Accepted{}, true)
	c.await(engine.Closed)
	_ = c.nc.Close()
	must(t, <-shed)
}

func TestDrainToStopEndsAtItsLimitOrWithoutAMajority(t *testing.T) {
	for _, cutOff := range []bool{false, true} {
		n := start(t)
		c := n.connect("worker")
		session := c.begin()
		c.send(c.sender(session, "s", "q"), text("held"))
		c.receiver(session, "r", "q", 1)
		c.await(engine.Received)
		n.s.SetCutOff(cutOff)
		limit, want := 10*time.Millisecond, context.DeadlineExceeded
		if cutOff {
			limit, want = time.Hour, nil
		}
		if err := n.s.DrainToStop(t.Context(), limit); !errors.Is(err, want) {
			t.Errorf("cut off %t: got %v, want %v", cutOff, err, want)
		}
		_ = c.nc.Close()
	}
}
