package oncemq

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Invalid options are refused before the broker is asked, with an error that explains the fix.
func TestReceiverOptionsRefused(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, _ *node, c *Client) {
		s, _, in := openLinks(t, c, nil)
		topic := &Subscription{Name: "s", Durable: true}
		for _, x := range []struct {
			address, want string
			opts          *ReceiverOptions
		}{
			{"", "address is empty", nil},
			{"q", "the broker names", &ReceiverOptions{Temporary: true}},
			{"", "nothing to browse", &ReceiverOptions{Temporary: true, Browse: true}},
			{"q", "is for topics", &ReceiverOptions{Browse: true, Subscription: topic}},
			{"", "is for topics", &ReceiverOptions{Temporary: true, Subscription: topic}},
			{"q", "Prefetch is -1", &ReceiverOptions{Prefetch: -1}},
			{"q", "needs one", &ReceiverOptions{Subscription: &Subscription{Shared: true}}},
			{"q", "neither Durable nor Shared", &ReceiverOptions{Subscription: &Subscription{Name: "s"}}},
			{"q", "needs Config.ClientID", &ReceiverOptions{Subscription: topic}},
			{"q", "the link takes the subscription's name", &ReceiverOptions{Name: "mine", Subscription: topic}},
		} {
			if _, err := s.NewReceiver(t.Context(), x.address, x.opts); err == nil || !strings.Contains(err.Error(), x.want) {
				t.Errorf("%q, %+v: %v, want %q", x.address, x.opts, err, x.want)
			}
		}
		if err := in.Unsubscribe(t.Context()); err == nil {
			t.Error("Unsubscribe succeeded without a subscription")
		}
		if _, err := in.ReceiveNoWait(t.Context()); !errors.Is(err, ErrNoMessage) {
			t.Errorf("after the failed Unsubscribe: %v", err)
		}
	})
}

// ReceiveNoWait ends with its context, continues across a failover, and ends when the receiver closes.
func TestReceiveNoWaitContext(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		_, _, in := openLinks(t, c, nil)
		n.set(func() { n.down = true })
		n.kill()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := in.ReceiveNoWait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("no node: %v", err)
		}
		ctx, cancel = context.WithCancel(t.Context())
		cancel()
		if _, err := in.ReceiveNoWait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("a context that is done: %v", err)
		}
		start := time.Now()
		if _, err := in.ReceiveNoWait(context.Background()); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 30*time.Second {
			t.Errorf("without a deadline: %v after %v", err, time.Since(start))
		}
		result := make(chan error, 1)
		go func() { _, err := in.ReceiveNoWait(context.Background()); result <- err }()
		synctest.Wait()
		n.set(func() { n.down = false })
		if err := <-result; !errors.Is(err, ErrNoMessage) {
			t.Errorf("a node again: %v", err)
		}
		n.put("in", "1")
		if d, err := in.ReceiveNoWait(t.Context()); err != nil || string(d.Message.Data) != "1" {
			t.Error(err)
		}
		n.set(func() { n.mute = true })
		go func() { _, err := in.ReceiveNoWait(context.Background()); result <- err }()
		synctest.Wait()
		if err := in.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if err := <-result; !errors.Is(err, ErrClosed) {
			t.Errorf("closed meanwhile: %v", err)
		}
	})
}

// An invalid or closed Requester returns errors. A request that is waiting for its reply ends when the client
// closes.
func TestRequesterErrors(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		var refusal *Error
		if _, err := c.NewRequester(t.Context(), ""); err == nil {
			t.Error("an empty address was accepted")
		}
		if _, err := c.NewRequester(t.Context(), "forbidden"); !errors.As(err, &refusal) {
			t.Errorf("%v", err)
		}
		q, err := c.NewRequester(t.Context(), "requests")
		testkit.Must(t, err)
		if _, err := q.Request(t.Context(), nil); err == nil {
			t.Error("a request without a message")
		}
		n.set(func() { n.down = true })
		n.kill()
		synctest.Wait() // wait until the client has noticed, because a write to a dying connection may have arrived
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := q.Request(ctx, NewText("1")); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrOutcomeUnknown) || n.depth("requests") != 0 {
			t.Errorf("never sent: %v", err)
		}
		n.set(func() { n.down = false })
		result := make(chan error, 1)
		go func() { _, err := q.Request(context.Background(), NewText("2")); result <- err }()
		for n.depth("requests") == 0 {
			time.Sleep(time.Second)
		}
		if err := c.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if err := <-result; !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("the client is closed: %v", err)
		}
	})
	if _, err := asReply(&Message{}, &Message{encoded: []byte{1}}); err == nil {
		t.Error("a reply whose CorrelationID can't be set")
	}
}
