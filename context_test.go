package oncemq

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// everyCall returns one function for each call that waits for the broker. Their receiver has buffered messages.
func everyCall(t *testing.T, n *node, c *Client) map[string]func(context.Context) error {
	n.put("in", "1", "2", "3", "4")
	s, out, in := openLinks(t, c, nil)
	first, _ := in.Receive(t.Context())
	second, _ := in.Receive(t.Context())
	requester, _ := c.NewRequester(t.Context(), "requests")
	only := func(_ any, err error) error { return err }
	return map[string]func(context.Context) error{
		"OpenSession":    func(ctx context.Context) error { return only(c.OpenSession(ctx, nil)) },
		"NewSender":      func(ctx context.Context) error { return only(s.NewSender(ctx, "a", nil)) },
		"NewReceiver":    func(ctx context.Context) error { return only(s.NewReceiver(ctx, "a", nil)) },
		"NewRequester":   func(ctx context.Context) error { return only(c.NewRequester(ctx, "a")) },
		"Request":        func(ctx context.Context) error { return only(requester.Request(ctx, NewText(""))) },
		"Send":           func(ctx context.Context) error { return out.Send(ctx, NewText("")) },
		"Accept":         second.Accept,
		"AcceptThrough":  func(ctx context.Context) error { return in.AcceptThrough(ctx, first) },
		"Outcome":        func(ctx context.Context) error { return only(c.Outcome(ctx, TxID{1})) },
		"CommitPrepared": func(ctx context.Context) error { return c.CommitPrepared(ctx, "x") },
		"InTx":           func(ctx context.Context) error { return s.InTx(ctx, func(*Tx) error { return nil }) },
		"Unsubscribe": func(ctx context.Context) error {
			return s.Unsubscribe(ctx, &Subscription{Name: "a", Durable: true, Shared: true, Global: true})
		},
		"Receive":       func(ctx context.Context) error { return only(in.Receive(ctx)) },
		"ReceiveNoWait": func(ctx context.Context) error { return only(in.ReceiveNoWait(ctx)) },
	}
}

func TestCallWithAnEndedContextDoesNothing(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		calls := everyCall(t, n, c)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for name, call := range calls {
			synctest.Wait()
			before := n.bytesRead()
			err := call(ctx)
			synctest.Wait()
			if !errors.Is(err, context.Canceled) || n.bytesRead() != before {
				t.Errorf("%s returned %v and sent %d bytes", name, err, n.bytesRead()-before)
			}
		}
	})
}

func TestCallEndsWithItsContextWhileTheBrokerIsDown(t *testing.T) {
	inBubble(t, Config{Logger: slog.New(slog.DiscardHandler)}, func(t *testing.T, n *node, c *Client) {
		calls := everyCall(t, n, c)
		n.set(func() { n.down = true })
		n.kill()
		synctest.Wait()
		for name, call := range calls {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			began := time.Now()
			err := call(ctx)
			buffered := strings.HasPrefix(name, "Receive")
			cancel()
			if !buffered && !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > time.Second {
				t.Errorf("%s returned %v after %v", name, err, time.Since(began))
			}
		}
	})
}

func TestCloseDoesNotWaitForABlockedCallback(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n, release := newNode(t), make(chan struct{})
		c, err := Dial(t.Context(), "a", &Config{DialContext: n.dial, OnEvent: func(Event) { <-release }})
		testkit.Must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_ = c.Close(ctx)
		if time.Since(began) > 2*time.Second {
			t.Errorf("Close took %v", time.Since(began))
		}
		close(release)
		n.kill()
		n.wg.Wait()
	})
}
