package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// breakableDialer connects the clients of these tests, and can break their sockets.
type breakableDialer struct {
	mu     sync.Mutex
	socket net.Conn
	events chan oncemq.Event
}

func (w *breakableDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.socket = c
	return c, err
}

// cut breaks the connection and waits until the client has reconnected.
func (w *breakableDialer) cut(t *testing.T) {
	t.Helper()
	w.mu.Lock()
	w.socket.Close()
	w.mu.Unlock()
	w.await(t, func(e oncemq.Event) bool { c, ok := e.(oncemq.Connected); return ok && c.Failover })
}

// await discards events until one matches.
func (w *breakableDialer) await(t *testing.T, fits func(oncemq.Event) bool) oncemq.Event {
	t.Helper()
	for {
		select {
		case e := <-w.events:
			if fits(e) {
				return e
			}
		case <-time.After(testkit.Patience):
			t.Fatal("the expected event did not occur")
		}
	}
}

// singleNode starts a --dev node in this process, and returns a function that connects a client to it.
func singleNode(t *testing.T) (dial func(id string) (*oncemq.Client, *oncemq.Session, *breakableDialer)) {
	t.Helper()
	n := open(t, config.Serve{Node: 1, Data: t.TempDir(), PeerListen: "127.0.0.1:0", Peers: map[uint64]string{1: "127.0.0.1:0"}})
	n.waitReady(t)
	return func(id string) (*oncemq.Client, *oncemq.Session, *breakableDialer) {
		t.Helper()
		w := &breakableDialer{events: make(chan oncemq.Event, 1000)}
		c, err := oncemq.Dial(t.Context(), "amqp://"+n.server.Addr().String(), &oncemq.Config{
			ClientID: id, DialContext: w.dial, Failover: patient, OnEvent: func(e oncemq.Event) { w.events <- e },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close(context.Background()) })
		s, err := c.OpenSession(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		return c, s, w
	}
}

func must[T any](t *testing.T) func(v T, err error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func sendAll(t *testing.T, s *oncemq.Session, address string, all ...*oncemq.Message) {
	t.Helper()
	out := must[*oncemq.Sender](t)(s.Sender(t.Context(), address))
	for _, m := range all {
		if err := out.Send(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
}

func texts(names ...string) (all []*oncemq.Message) {
	for _, n := range names {
		all = append(all, oncemq.NewText(n))
	}
	return all
}

// receiveAll receives until no message is available, and returns the bodies. It accepts each message if accept
// is true.
func receiveAll(t *testing.T, r *oncemq.Receiver, accept bool) string {
	t.Helper()
	var all []string
	for {
		d, err := r.ReceiveNoWait(t.Context())
		if errors.Is(err, oncemq.ErrNoMessage) {
			return strings.Join(all, " ")
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, fmt.Sprint(d.Message.Value))
		if accept {
			if err := d.Accept(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// ReceiveNoWait finds every message that was stored before the call, even if the connection has just broken.
func TestReceiveNoWait(t *testing.T) {
	dial := singleNode(t)
	_, s, w := dial("reader")
	_, other, _ := dial("writer")
	for _, prefetch := range []int{0, 1} {
		in := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "orders", &oncemq.ReceiverOptions{Prefetch: prefetch}))
		if got := receiveAll(t, in, true); got != "" {
			t.Fatalf("an empty queue has %q", got)
		}
		for i := range 20 {
			sendAll(t, other, "orders", texts(fmt.Sprint(i))...)
			if i%7 == 3 {
				w.cut(t)
			}
			if got := receiveAll(t, in, true); got != fmt.Sprint(i) {
				t.Fatalf("prefetch %d: %q was sent, and there is %q", prefetch, fmt.Sprint(i), got)
			}
		}
		if err := in.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// A browser sees the queue in order, filtered by its selector, including messages that other consumers hold. It
// consumes nothing, resumes after a broken connection, and waits for new messages at the end.
func TestBrowser(t *testing.T) {
	dial := singleNode(t)
	_, s, w := dial("browser")
	_, other, _ := dial("other")
	low, high := oncemq.NewText("low"), oncemq.NewText("high")
	low.Priority, high.Priority = 1, 9
	late := oncemq.NewText("late")
	late.DeliveryDelay = time.Hour
	sendAll(t, other, "q", append(texts("1", "2", "3"), low, high, late)...)
	held := must[*oncemq.Receiver](t)(other.NewReceiver(t.Context(), "q", &oncemq.ReceiverOptions{Prefetch: 1}))
	if d, err := held.Receive(t.Context()); err != nil || d.Message.Value != "high" {
		t.Fatal(d, err)
	}
	look := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "q", &oncemq.ReceiverOptions{Browse: true, Prefetch: 2}))
	d := must[*oncemq.Delivery](t)(look.Receive(t.Context()))
	if d.Message.Value != "high" || !errors.Is(d.Accept(t.Context()), oncemq.ErrBrowsed) {
		t.Errorf("first comes %v", d.Message.Value)
	}
	w.cut(t)
	if got := receiveAll(t, look, false); got != "1 2 3 low" {
		t.Errorf("then %q", got)
	}
	sent := make(chan error, 1)
	out := must[*oncemq.Sender](t)(other.Sender(t.Context(), "q"))
	go func() { sent <- out.Send(t.Context(), oncemq.NewText("4")) }()
	if d := must[*oncemq.Delivery](t)(look.Receive(t.Context())); d.Message.Value != "4" || <-sent != nil {
		t.Errorf("what comes later: %v", d.Message.Value)
	}
	some := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "q", &oncemq.ReceiverOptions{Browse: true, Selector: "JMSPriority <> 4"}))
	if got := receiveAll(t, some, false); got != "high low" {
		t.Errorf("selected: %q", got)
	}
	in := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "q", nil))
	if got := receiveAll(t, in, true); got != "1 2 3 4 low" {
		t.Errorf("after all that looking there is %q", got)
	}
	var no *oncemq.Error
	if _, err := s.NewReceiver(t.Context(), "topic://t", &oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{}}); err != nil {
		t.Fatal(err)
	}
	if r, err := s.NewReceiver(t.Context(), "t", &oncemq.ReceiverOptions{Browse: true}); !errors.As(err, &no) {
		t.Errorf("a topic is browsed: %v, %v", r, err)
	}
}

// A temporary queue gets a new name after each reconnection. The application is notified, and the receiver
// keeps working.
func TestTemporaryReceiver(t *testing.T) {
	dial := singleNode(t)
	_, s, w := dial("owner")
	_, other, _ := dial("other")
	in := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "", &oncemq.ReceiverOptions{Temporary: true}))
	first := in.Address()
	sendAll(t, other, first, texts("1")...)
	if got := receiveAll(t, in, true); got != "1" {
		t.Fatalf("%q", got)
	}
	var no *oncemq.Error
	if _, err := other.NewReceiver(t.Context(), first, nil); !errors.As(err, &no) || no.Condition != "amqp:resource-locked" {
		t.Errorf("another receives from it: %v", err)
	}
	w.cut(t)
	e := w.await(t, func(e oncemq.Event) bool { _, ok := e.(oncemq.TemporaryQueueRecreated); return ok }).(oncemq.TemporaryQueueRecreated)
	if e.Former != first || e.Address != in.Address() || e.Address == first {
		t.Fatalf("%+v, and the address is %s", e, in.Address())
	}
	sendAll(t, other, e.Address, texts("2")...)
	if got := receiveAll(t, in, true); got != "2" {
		t.Fatalf("then %q", got)
	}
	if _, err := other.NewSender(t.Context(), first, nil); !errors.As(err, &no) || no.Condition != "amqp:not-found" {
		t.Errorf("the former is still there: %v", err)
	}
	if err := in.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := other.NewSender(t.Context(), e.Address, nil); !errors.As(err, &no) {
		t.Errorf("a closed receiver's is still there: %v", err)
	}
}

// A message's delivery time and expiry take effect, and its other fields arrive unchanged.
func TestMessageFields(t *testing.T) {
	_, s, _ := singleNode(t)("app")
	now := time.Now().Truncate(time.Millisecond)
	m := oncemq.NewText("1")
	m.CorrelationID, m.ReplyTo, m.GroupID, m.GroupSequence = "c", "r", "g", 7
	m.TTL, m.ExpiresAt, m.DeliveryTime = time.Hour, now.Add(2*time.Hour), now.Add(-time.Second)
	soon, gone, far := oncemq.NewText("soon"), oncemq.NewText("gone"), oncemq.NewText("far")
	soon.DeliveryDelay, gone.ExpiresAt, far.DeliveryTime = 300*time.Millisecond, now.Add(-time.Minute), now.Add(time.Hour)
	sendAll(t, s, "q", gone, far, m, soon)
	in := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "q", nil))
	got := must[*oncemq.Delivery](t)(in.Receive(t.Context())).Message
	if got.Value != "1" || got.CorrelationID != "c" || got.ReplyTo != "r" || got.GroupID != "g" ||
		got.GroupSequence != 7 ||
		got.TTL > time.Hour || got.TTL < time.Hour-time.Since(now)-time.Second || // the remaining TTL
		!got.ExpiresAt.Equal(m.ExpiresAt) || !got.DeliveryTime.Equal(m.DeliveryTime) || len(got.Annotations) != 0 {
		t.Errorf("%+v", got)
	}
	got = must[*oncemq.Delivery](t)(in.Receive(t.Context())).Message
	if after := time.Since(now); got.Value != "soon" || after < soon.DeliveryDelay || got.DeliveryDelay != 0 {
		t.Errorf("after %v: %+v", after, got)
	}
	if got := receiveAll(t, in, false); got != "" {
		t.Errorf("then %q", got)
	}
}

// Modify annotates a message and keeps it from the same receiver, either at once or when the transaction
// commits [3.9]. Release returns the message without counting a failure.
func TestModify(t *testing.T) {
	_, s, _ := singleNode(t)("app")
	one := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "q", &oncemq.ReceiverOptions{Prefetch: 1}))
	two := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "q", &oncemq.ReceiverOptions{Prefetch: 1}))
	for _, transacted := range []bool{false, true} {
		sendAll(t, s, "q", texts("m")...)
		d := must[*oncemq.Delivery](t)(one.Receive(t.Context()))
		change := oncemq.Modification{Failed: true, UndeliverableHere: true, Annotations: map[string]any{"x-opt-why": "not mine"}}
		var err error
		if transacted {
			err = s.InTx(t.Context(), func(tx *oncemq.Tx) error { return tx.Modify(d, change) })
		} else {
			err = d.Modify(t.Context(), change)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := receiveAll(t, one, false); got != "" {
			t.Errorf("transacted %v: it comes again: %q", transacted, got)
		}
		d = must[*oncemq.Delivery](t)(two.Receive(t.Context()))
		if d.DeliveryCount() != 1 || d.Message.Annotations["x-opt-why"] != "not mine" {
			t.Errorf("transacted %v: %d, %v", transacted, d.DeliveryCount(), d.Message.Annotations)
		}
		if err := s.InTx(t.Context(), func(tx *oncemq.Tx) error { return tx.Release(d) }); err != nil {
			t.Fatal(err)
		}
		d = must[*oncemq.Delivery](t)(two.Receive(t.Context()))
		if d.DeliveryCount() != 1 {
			t.Errorf("released, it has %d failures", d.DeliveryCount())
		}
		if err := d.Accept(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	big := oncemq.Modification{Annotations: map[string]any{"x-opt-big": strings.Repeat("x", 5000)}}
	sendAll(t, s, "q", texts("m")...)
	d := must[*oncemq.Delivery](t)(one.Receive(t.Context()))
	if err := d.Modify(t.Context(), big); err == nil {
		t.Error("annotations of 5 KB are taken")
	}
	if err := s.InTx(t.Context(), func(tx *oncemq.Tx) error { return tx.Modify(d, big) }); err == nil || errors.Is(err, oncemq.ErrRolledBack) {
		t.Errorf("the same in a transaction: %v", err)
	}
}

// Closing a receiver of a durable or shared subscription while messages are in flight loses nothing: the next
// receiver gets them at once. Unsubscribe deletes the subscription.
func TestSubscriptionsOfTheGoClient(t *testing.T) {
	dial := singleNode(t)
	_, s, _ := dial("app")
	_, other, _ := dial("other")
	subscribe := func(s *oncemq.Session, x oncemq.Subscription) *oncemq.Receiver {
		t.Helper()
		return must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "topic://news", &oncemq.ReceiverOptions{Subscription: &x}))
	}
	durable := oncemq.Subscription{Name: "all", Durable: true}
	shared := oncemq.Subscription{Name: "some", Durable: true, Shared: true, Global: true}
	for round := range 5 {
		one, two := subscribe(s, durable), subscribe(s, shared)
		names := []string{fmt.Sprint(round, "a"), fmt.Sprint(round, "b"), fmt.Sprint(round, "c")}
		sendAll(t, other, "topic://news", texts(names...)...)
		if err := errors.Join(one.Close(t.Context()), two.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
		one, two = subscribe(s, durable), subscribe(other, shared)
		for what, r := range map[string]*oncemq.Receiver{"durable": one, "shared": two} {
			var got []string
			for range names {
				got = append(got, must[*oncemq.Delivery](t)(r.Receive(t.Context())).Message.Value.(string))
			}
			if !slices.Equal(got, names) {
				t.Errorf("%s: %q after %q", what, got, names)
			}
		}
		if err := errors.Join(one.Unsubscribe(t.Context()), two.Unsubscribe(t.Context())); err != nil {
			t.Fatal(err)
		}
		if err := one.Unsubscribe(t.Context()); !errors.Is(err, oncemq.ErrClosed) {
			t.Errorf("again: %v", err)
		}
	}
	for _, x := range []oncemq.Subscription{durable, shared} {
		var no *oncemq.Error
		if err := s.Unsubscribe(t.Context(), &x); !errors.As(err, &no) || no.Condition != "amqp:not-found" {
			t.Errorf("%s: there is none: %v", x.Name, err)
		}
		in := subscribe(s, x)
		if err := s.Unsubscribe(t.Context(), &x); !errors.As(err, &no) || no.Condition != "amqp:resource-locked" {
			t.Errorf("%s: it has a consumer: %v", x.Name, err)
		}
		sendAll(t, other, "topic://news", texts("kept")...)
		if d := must[*oncemq.Delivery](t)(in.Receive(t.Context())); d.Message.Value != "kept" {
			t.Errorf("%s: %v", x.Name, d.Message.Value)
		}
		if err := errors.Join(in.Close(t.Context()), s.Unsubscribe(t.Context(), &x)); err != nil {
			t.Error(err)
		}
		if got := receiveAll(t, subscribe(s, x), true); got != "" {
			t.Errorf("%s: ended, it has %q", x.Name, got)
		}
	}
}

// A non-durable subscription gets the messages that are sent while it exists, except the client's own with
// NoLocal. The receivers of a shared subscription together get each message once; with Global, that includes
// receivers with another client ID.
func TestVolatileSubscriptionsOfTheGoClient(t *testing.T) {
	dial := singleNode(t)
	_, s, w := dial("app")
	_, other, _ := dial("other")
	subscribe := func(s *oncemq.Session, x *oncemq.Subscription, selector string) *oncemq.Receiver {
		t.Helper()
		return must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "topic://news", &oncemq.ReceiverOptions{Selector: selector, Subscription: x}))
	}
	shared, global := &oncemq.Subscription{Name: "x", Shared: true}, &oncemq.Subscription{Name: "x", Shared: true, Global: true}
	receivers := map[string][]*oncemq.Receiver{
		"1 2 3 4":           {subscribe(s, nil, "")},
		"3 4":               {subscribe(s, &oncemq.Subscription{NoLocal: true}, "")},
		"2 4":               {subscribe(s, nil, "even")},
		"1 2 3 4 shared":    {subscribe(s, shared, ""), subscribe(s, shared, "")},
		"1 2 3 4 global":    {subscribe(s, global, ""), subscribe(other, global, "")},
		"1 2 3 4 of others": {subscribe(other, shared, "")},
	}
	for i := range 4 {
		m := oncemq.NewText(fmt.Sprint(i + 1))
		m.Properties = map[string]any{"even": i%2 == 1}
		sendAll(t, []*oncemq.Session{s, other}[i/2], "topic://news", m)
	}
	for want, list := range receivers {
		var got []string
		for _, r := range list {
			got = append(got, strings.Fields(receiveAll(t, r, true))...)
		}
		slices.Sort(got)
		if !strings.HasPrefix(want+" ", strings.Join(got, " ")+" ") || len(got) < 2 {
			t.Errorf("%s: %q", want, got)
		}
	}
	w.cut(t)
	sendAll(t, other, "topic://news", texts("5")...)
	if got := receiveAll(t, receivers["1 2 3 4"][0], true); got != "5" {
		t.Errorf("after a failover: %q", got)
	}
}

func TestGoClientReportsOnlyTheSubscriptionsThatAFailoverHasEnded(t *testing.T) {
	c, resuming, w := singleNode(t)("app")
	ending := must[*oncemq.Session](t)(c.OpenSession(t.Context(), &oncemq.SessionOptions{OnFailover: oncemq.Rollback}))
	durable := &oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{Name: "s", Durable: true}}
	receivers := []*oncemq.Receiver{
		must[*oncemq.Receiver](t)(resuming.NewReceiver(t.Context(), "topic://resumed", nil)),
		must[*oncemq.Receiver](t)(ending.NewReceiver(t.Context(), "topic://ended", nil)),
		must[*oncemq.Receiver](t)(ending.NewReceiver(t.Context(), "topic://durable", durable)),
		must[*oncemq.Receiver](t)(ending.NewReceiver(t.Context(), "queue", nil)),
	}
	w.cut(t)
	for _, r := range receivers {
		receiveAll(t, r, true)
	}
	if err := c.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	var recreated []string
	w.await(t, func(e oncemq.Event) bool {
		if x, ok := e.(oncemq.SubscriptionRecreated); ok {
			recreated = append(recreated, x.Address)
		}
		_, last := e.(oncemq.Closed)
		return last
	})
	if !slices.Equal(recreated, []string{"topic://ended"}) {
		t.Errorf("recreated: %q", recreated)
	}
}
