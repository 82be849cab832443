package oncemq

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/bubble"
	"github.com/oncemq/oncemq/internal/testing/leaktest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/websocket"
)

// inBubble runs f with a client and a fake node in a synctest bubble, which fails if a goroutine leaks.
func inBubble(t *testing.T, cfg Config, f func(t *testing.T, n *node, c *Client)) {
	bubble.Test(t, func(t *testing.T) {
		n := newNode(t)
		cfg := cfg
		cfg.DialContext = n.dial
		c, err := Dial(t.Context(), "amqp://a,b,c", &cfg)
		testkit.Must(t, err)
		f(t, n, c)
		if err := c.Close(context.Background()); err != nil {
			t.Error(err)
		}
		n.kill()
		n.wg.Wait()
	})
}

// openLinks returns a session with a sender to "out" and a receiver from "in".
func openLinks(t *testing.T, c *Client, opts *SessionOptions) (*Session, *Sender, *Receiver) {
	t.Helper()
	s, err := c.OpenSession(t.Context(), opts)
	testkit.Must(t, err)
	out, err := s.NewSender(t.Context(), "out", nil)
	testkit.Must(t, err)
	in, err := s.NewReceiver(t.Context(), "in", nil)
	testkit.Must(t, err)
	return s, out, in
}

func (n *node) put(queue string, bodies ...string) {
	n.set(func() {
		for _, b := range bodies {
			p, _ := NewMessage([]byte(b)).encode()
			n.queues[queue] = append(n.queues[queue], p)
		}
	})
}

func TestSendReceive(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, in := openLinks(t, c, nil)
		testkit.Must(t, out.Send(t.Context(), NewMessage([]byte("hello"))))
		if n.depth("out") != 1 {
			t.Error("not stored")
		}
		n.put("in", "m1", "m2", "m3")
		d, err := in.Receive(t.Context())
		if err != nil || string(d.Message.Data) != "m1" || d.Attempt() != 1 {
			t.Fatalf("%+v, %v", d, err)
		}
		testkit.Must(t, d.Accept(t.Context()))
		var last *Delivery
		for range 2 {
			if last, err = in.Receive(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		testkit.Must(t, in.AcceptThrough(t.Context(), last))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := in.Receive(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("an empty queue: %v", err)
		}
		if err := s.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := in.Receive(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("Receive after Close: %v", err)
		}
		if err := out.Send(t.Context(), NewText("x")); !errors.Is(err, ErrClosed) {
			t.Errorf("Send after Close: %v", err)
		}
	})
}

func TestTransaction(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, in := openLinks(t, c, nil)
		n.put("in", "m1", "m2")
		d, err := in.Receive(t.Context())
		testkit.Must(t, err)
		var id TxID
		err = s.InTx(t.Context(), func(tx *Tx) error {
			id = tx.ID()
			return errors.Join(tx.Accept(d), tx.Send(t.Context(), out, NewMessage([]byte("r1"))))
		})
		if err != nil || n.depth("out") != 1 || !n.done[string(id[:])] {
			t.Fatalf("%v, stored %d", err, n.depth("out"))
		}
		if err := d.Accept(t.Context()); !errors.Is(err, ErrSettled) {
			t.Errorf("accepted again: %v", err)
		}
		if d, err = in.Receive(t.Context()); err != nil {
			t.Fatal(err)
		}
		boom := errors.New("boom")
		if err := s.InTx(t.Context(), func(tx *Tx) error { return errors.Join(tx.Accept(d), boom) }); !errors.Is(err, boom) {
			t.Fatal(err)
		}
		if d, err = in.Receive(t.Context()); err != nil || string(d.Message.Data) != "m2" {
			t.Fatalf("%v, %v", d, err)
		}
		func() {
			defer func() {
				if e, ok := recover().(error); !ok || !errors.Is(e, boom) {
					t.Error("the panic is swallowed")
				}
			}()
			_ = s.InTx(t.Context(), func(tx *Tx) error { panic(boom) })
		}()
		tx, err := s.Begin(t.Context())
		testkit.Must(t, err)
		if err := tx.Commit(t.Context()); err != nil {
			t.Error(err)
		}
		for _, err := range []error{tx.Commit(t.Context()), tx.Rollback(t.Context()), tx.Accept(d), tx.Send(t.Context(), out, NewText(""))} {
			if !errors.Is(err, ErrTxDone) {
				t.Errorf("after the end: %v", err)
			}
		}
	})
}

// If Commit's context ends before the commit is written, the outcome is RolledBack. If it ends later, the
// outcome is Unknown, and a later call learns the real one (C4, C10).
func TestCommitContext(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, _ := openLinks(t, c, nil)
		tx, _ := s.Begin(t.Context())
		testkit.Must(t, tx.Send(t.Context(), out, NewText("1")))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		err := tx.Commit(ctx)
		var te *TxError
		if !errors.Is(err, ErrRolledBack) || !errors.As(err, &te) || te.ID != tx.ID() || OutcomeOf(err) != RolledBack || !errors.Is(err, context.Canceled) {
			t.Fatalf("a context done before: %v", err)
		}
		tx, _ = s.Begin(t.Context())
		_ = tx.Send(t.Context(), out, NewText("2"))
		n.set(func() { n.mute = true })
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err = tx.Commit(ctx)
		if !errors.Is(err, ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrRolledBack) || OutcomeOf(err) != Unknown {
			t.Fatalf("a context that ends too early: %v", err)
		}
		n.set(func() { n.mute = false })
		n.kill() // the fake node forgets the transaction, so the rollback succeeds
		if err := tx.Rollback(t.Context()); err != nil {
			t.Fatalf("rollback after unknown: %v", err)
		}
	})
}

// The client refuses names that the encoder would alter, because it could not match the broker's answer to
// them.
func TestInvalidNames(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, _ *node, c *Client) {
		s, out, _ := openLinks(t, c, nil)
		const bad = "a\xff"
		_, err1 := s.NewSender(t.Context(), bad, nil)
		_, err2 := s.NewSender(t.Context(), "q", &SenderOptions{Name: bad})
		_, err3 := s.NewReceiver(t.Context(), bad, nil)
		_, err4 := s.NewReceiver(t.Context(), "q", &ReceiverOptions{Name: bad})
		_, err5 := Dial(t.Context(), "amqp://a", &Config{ClientID: bad})
		for i, err := range []error{err1, err2, err3, err4, err5} {
			var refusal *Error
			if !errors.As(err, &refusal) || refusal.Condition != "amqp:invalid-field" {
				t.Errorf("%d: %v", i+1, err)
			}
		}
		if err := out.Send(t.Context(), NewText("1")); err != nil {
			t.Error(err)
		}
	})
}

// InTx also rolls back if fn calls runtime.Goexit.
func TestInTxGoexit(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, _ *node, c *Client) {
		s, out, _ := openLinks(t, c, nil)
		var tx *Tx
		var wg sync.WaitGroup
		wg.Go(func() {
			_ = s.InTx(t.Context(), func(x *Tx) error {
				tx = x
				_ = x.Send(t.Context(), out, NewText("1"))
				runtime.Goexit()
				return nil
			})
		})
		wg.Wait()
		if err := tx.Commit(t.Context()); !errors.Is(err, ErrTxDone) {
			t.Fatalf("afterwards: %v", err)
		}
	})
}

// An *Error still matches the error that contained the refusal.
func TestErrorUnwraps(t *testing.T) {
	refusal := &amqp.Error{Condition: amqp.ErrCondUnauthorizedAccess, Description: "not you"}
	err := publicError(fmt.Errorf("%w: %w", ErrClosed, refusal))
	var e *Error
	if !errors.Is(err, ErrClosed) || !errors.As(err, &e) || e.Condition != "amqp:unauthorized-access" {
		t.Fatalf("%v", err)
	}
}

// After a commit has ended as unknown, using the transaction again never reports a rollback, either before or
// after the client learns that it committed.
func TestSendAfterUnknownCommit(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, _ := openLinks(t, c, nil)
		n.set(func() { n.mute, n.keepsOutcomes = true, true })
		tx, _ := s.Begin(t.Context())
		_ = tx.Send(t.Context(), out, NewText("1"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := tx.Commit(ctx); !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		for range 2 { // first while the outcome is unknown, then once the client has learned it
			if err := tx.Send(t.Context(), out, NewText("2")); !errors.Is(err, ErrTxDone) || errors.Is(err, ErrRolledBack) {
				t.Fatalf("send: %v", err)
			}
			n.kill()
			time.Sleep(time.Second)
			synctest.Wait()
		}
		if o, _ := tx.inner.Outcome(); o != client.TxCommitted {
			t.Fatalf("the client found out: %v", o)
		}
		if err := tx.Commit(t.Context()); err != nil {
			t.Fatalf("commit again: %v", err)
		}
	})
}

// If no node is reachable, a commit ends at its default deadline.
func TestCommitDefaultDeadline(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, _ := openLinks(t, c, nil)
		tx, _ := s.Begin(t.Context())
		_ = tx.Send(t.Context(), out, NewText("1"))
		synctest.Wait()
		n.set(func() { n.down = true })
		n.kill()
		synctest.Wait()
		start := time.Now()
		err := tx.Commit(context.Background())
		if !errors.Is(err, ErrRolledBack) || time.Since(start) != 30*time.Second {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		if n.dials < 10 {
			t.Errorf("%d dials in 30 s", n.dials)
		}
	})
}

func TestSendContext(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, _ := openLinks(t, c, nil)
		n.set(func() { n.mute = true })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := out.Send(ctx, NewText("1"))
		var se *SendError
		if !errors.Is(err, ErrOutcomeUnknown) || !errors.As(err, &se) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("written, no answer: %v", err)
		}
		n.set(func() { n.mute = false })
		n.kill()
		if err := s.Resend(t.Context(), se.Receipt); err != nil {
			t.Fatalf("resend: %v", err)
		}
		n.set(func() { n.noCredit = true })
		blocked, err := s.NewSender(t.Context(), "blocked", nil)
		testkit.Must(t, err)
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := blocked.Send(ctx, NewText("2")); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrOutcomeUnknown) {
			t.Fatalf("no credit: %v", err)
		}
		tx, _ := s.Begin(t.Context())
		if err := tx.Send(ctx, blocked, NewText("3")); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("no credit: %v", err)
		}
		if err := tx.Commit(t.Context()); err != nil {
			t.Fatalf("the withdrawn send broke the commit: %v", err)
		}
		if n.depth("blocked") != 0 {
			t.Error("a withdrawn send was stored")
		}
	})
}

func TestSendAsync(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, _ := openLinks(t, c, nil)
		var receipts []*Receipt
		for i := range 500 {
			r, err := out.SendAsync(t.Context(), NewText(fmt.Sprint(i)))
			testkit.Must(t, err)
			receipts = append(receipts, r)
		}
		for _, r := range receipts {
			testkit.Must(t, r.Wait(t.Context()))
			<-r.Done()
		}
		if n.depth("out") != 500 {
			t.Error(n.depth("out"))
		}
		full, err := s.NewSender(t.Context(), "full", nil)
		testkit.Must(t, err)
		r, err := full.SendAsync(t.Context(), NewText("x"))
		testkit.Must(t, err)
		var refusal *Error
		if err := r.Wait(t.Context()); !errors.As(err, &refusal) ||
			refusal.Condition != string(amqp.ErrCondResourceLimitExceeded) {
			t.Fatalf("refused: %v", err)
		}
		if err := s.Resend(t.Context(), r); !errors.As(err, &refusal) {
			t.Errorf("a resend has the first outcome: %v", err)
		}
		if OutcomeOf(err) != Committed || errors.Is(refusal, ErrOutcomeUnknown) {
			t.Error("a refusal is not unknown")
		}
	})
}

func TestRefusedAttach(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, _ := openLinks(t, c, nil)
		var refusal *Error
		if _, err := s.NewSender(t.Context(), "forbidden", nil); !errors.As(err, &refusal) ||
			refusal.Description != "not you" {
			t.Fatalf("%v", err)
		}
		testkit.Must(t, out.Send(t.Context(), NewText("still alive")))
		if x, err := s.Sender(t.Context(), "q"); err != nil || x.Address() != "q" {
			t.Fatal(err)
		} else if y, _ := s.Sender(t.Context(), "q"); y != x {
			t.Error("another sender to the same address")
		}
	})
}

// Events arrive in order and end with Closed. A send succeeds although its node dies.
func TestEventsOverFailover(t *testing.T) {
	var mu sync.Mutex
	var events []string
	cfg := Config{OnEvent: func(e Event) {
		mu.Lock()
		defer mu.Unlock()
		events = append(events, strings.TrimPrefix(fmt.Sprintf("%T", e), "oncemq."))
	}}
	inBubble(t, cfg, func(t *testing.T, n *node, c *Client) {
		_, out, _ := openLinks(t, c, nil)
		if c.Addr() != "a:5672" {
			t.Error(c.Addr())
		}
		n.kill()
		testkit.Must(t, out.Send(t.Context(), NewText("1")))
		if c.Addr() != "b:5672" {
			t.Error(c.Addr())
		}
	})
	want := []string{"Connected", "Disconnected", "Reconnecting", "Connected", "Closed"}
	if !slices.Equal(events, want) {
		t.Errorf("events %q", events)
	}
}

func TestOnFailoverRollback(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, _ := openLinks(t, c, &SessionOptions{OnFailover: Rollback})
		for _, use := range []func(tx *Tx) error{
			func(tx *Tx) error { return tx.Send(t.Context(), out, NewText("2")) },
			func(tx *Tx) error { return tx.Commit(t.Context()) },
		} {
			tx, err := s.Begin(t.Context())
			testkit.Must(t, err)
			_ = tx.Send(t.Context(), out, NewText("1"))
			synctest.Wait()
			n.kill()
			synctest.Wait()
			if err := use(tx); !errors.Is(err, ErrRolledBack) || OutcomeOf(err) != RolledBack {
				t.Fatalf("S1: %v", err)
			}
			_ = tx.Rollback(t.Context())
		}
		tx, _ := s.Begin(t.Context())
		_ = tx.Send(t.Context(), out, NewText("1"))
		synctest.Wait()
		n.kill()
		synctest.Wait()
		if err := tx.Rollback(t.Context()); err != nil {
			t.Fatalf("S2: %v", err)
		}
	})
}

// Closing the client ends all calls in flight with ErrClosed.
func TestCloseEndsWaits(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		s, out, in := openLinks(t, c, nil)
		n.set(func() { n.mute = true })
		results := make(chan error, 2)
		go func() { _, err := in.Receive(context.Background()); results <- err }()
		go func() { results <- out.Send(context.Background(), NewText("1")) }()
		synctest.Wait()
		testkit.Must(t, c.Close(t.Context()))
		for range 2 {
			if err := <-results; !errors.Is(err, ErrClosed) {
				t.Error(err)
			}
		}
		if _, err := s.Begin(t.Context()); !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		if _, err := c.OpenSession(t.Context(), nil); !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
	})
}

func TestConsume(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		n.put("in", "1", "2", "3", "4", "5", "6")
		ctx, cancel := context.WithCancel(t.Context())
		var mu sync.Mutex
		failed := map[string]bool{}
		done := 0
		err := Consume(ctx, c, "in", 2, func(ctx context.Context, tx *Tx, d *Delivery) error {
			mu.Lock()
			defer mu.Unlock()
			if body := string(d.Message.Data); body == "3" && !failed[body] {
				failed[body] = true
				return errors.New("again, please")
			}
			out, err := tx.Session().Sender(ctx, "out")
			if err != nil {
				return err
			}
			if done++; done == 6 {
				time.AfterFunc(time.Second, cancel)
			}
			return tx.Send(ctx, out, d.Message)
		})
		if !errors.Is(err, context.Canceled) || n.depth("out") != 6 || !failed["3"] {
			t.Fatalf("%v, %d moved", err, n.depth("out"))
		}
	})
}

func TestDialFails(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.down = true
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := Dial(ctx, "amqp://a,b", &Config{DialContext: n.dial}); !errors.Is(err, context.DeadlineExceeded) ||
			!strings.Contains(err.Error(), "connection refused") {
			t.Errorf("no node: %v", err)
		}
		n.down = false
		start := time.Now()
		_, err := Dial(t.Context(), "amqp://guest:wrong@a,b", &Config{DialContext: n.dial})
		if !errors.Is(err, ErrCredentials) || time.Since(start) > time.Second || strings.Contains(err.Error(), "wrong") {
			t.Errorf("a wrong password: %v after %v", err, time.Since(start))
		}
		n.refuse = amqp.ErrCondUnauthorizedAccess
		var refusal *Error
		if _, err := Dial(t.Context(), "a", &Config{DialContext: n.dial}); !errors.As(err, &refusal) {
			t.Errorf("not authorized: %v", err)
		}
		n.refuse = ""
		c, err := Dial(t.Context(), "amqp://guest:secret@a,b", &Config{DialContext: n.dial})
		testkit.Must(t, err)
		_ = c.Close(t.Context())
		n.kill()
		n.wg.Wait()
	})
}

// The client gives up a peer that accepts the connection and stays silent for 2 s.
func TestDialSilentNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newNode(t)
		first := true
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if first {
				first = false
				a, b := net.Pipe()
				go func() {
					buf := make([]byte, 100)
					for {
						if _, err := b.Read(buf); err != nil {
							return
						}
					}
				}()
				return a, nil
			}
			return n.dial(ctx, network, addr)
		}
		start := time.Now()
		c, err := Dial(t.Context(), "amqp://a,b", &Config{DialContext: dial})
		if err != nil || time.Since(start) != 2*time.Second {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		_ = c.Close(t.Context())
		n.kill()
		n.wg.Wait()
	})
}

func TestParseURLs(t *testing.T) {
	for in, want := range map[string]string{
		"amqp://a,b:7,[::1]:8":     "a:5672 b:7 [::1]:8 false false",
		"amqps://a":                "a:5671 true false",
		"ws://a,b:7":               "a:80 b:7 false true",
		"wss://a":                  "a:443 true true",
		"ws://a,wss://b":           "error",
		"a":                        "a:5672 false false",
		"amqp://u:p@a, amqp://b:1": "a:5672 b:1 false false",
		"http://a":                 "error",
		"amqp://a,amqps://b":       "error",
		"amqp://":                  "error",
		"amqp://a/x":               "error",
		"amqp://u:hunter2@a:b:c":   "error",
	} {
		var cfg Config
		addrs, how, err := parseURLs(in, &cfg)
		got := fmt.Sprint(strings.Join(addrs, " "), " ", how.Secure, " ", how.Web)
		if err != nil {
			got = "error"
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("the error for %q contains the password: %v", in, err)
			}
		}
		if got != want {
			t.Errorf("%q: %s (%v), want %s", in, got, err, want)
		}
	}
	if _, err := Dial(t.Context(), "a", &Config{Failover: Failover{MinBackoff: -1}}); err == nil {
		t.Error("a negative duration was accepted")
	}
}

// The client sends large messages across failovers over a real socket, and leaks no goroutine.
func TestOverTCPLeavesNoGoroutine(t *testing.T) {
	defer leaktest.Check(t)()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	overSockets(t, l, l.Addr().String(), func(c net.Conn) (net.Conn, error) { return c, nil })
}

// The client does the same over WebSocket.
func TestOverWebSocket(t *testing.T) {
	defer leaktest.Check(t)()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	overSockets(t, l, "ws://"+l.Addr().String(), func(c net.Conn) (net.Conn, error) { return websocket.Accept(c, nil) })
}

// overSockets sends large messages to a fake node that listens on l, and breaks the connection after each.
// accept performs the server's part of the transport's handshake.
func overSockets(t *testing.T, l net.Listener, url string, accept func(net.Conn) (net.Conn, error)) {
	n := newNode(t)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if c, err = accept(c); err != nil {
				continue // Close may interrupt the client's last dial
			}
			n.mu.Lock()
			n.serve(c)
			n.mu.Unlock()
		}
	})
	// Unlike a real node, the fake sends no heartbeats while a message arrives.
	patient := Failover{Silence: testkit.Patience, ConnectTimeout: testkit.Patience}
	c, err := Dial(t.Context(), url, &Config{Failover: patient, IdleTimeout: testkit.Patience})
	testkit.Must(t, err)
	_, out, _ := openLinks(t, c, nil)
	big := NewMessage(make([]byte, 3<<20))
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	for range 3 {
		testkit.Must(t, out.Send(ctx, big))
		n.kill()
	}
	testkit.Must(t, c.Close(t.Context()))
	_ = l.Close()
	n.kill()
	wg.Wait()
	n.wg.Wait()
}

func TestSendThatRunsOutOfTimeBlamesNoMessage(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		n.set(func() { n.noCredit = true })
		if err := c.Send(t.Context(), "out", NewText("x")); !errors.Is(err, context.DeadlineExceeded) || !IsRetryLater(err) {
			t.Errorf("a send without credit returned %v", err)
		}
	})
}
