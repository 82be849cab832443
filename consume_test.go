package oncemq

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// These tests run in virtual time. The package test/clients/goclient has those that need a real broker.

func TestConsumeLogsToTheDefaultLogger(t *testing.T) {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		n.put("in", "1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		attempts := 0
		_ = Consume(ctx, c, "in", 1, func(ctx context.Context, tx *Tx, _ *Delivery) error {
			attempts++
			_, err := tx.Session().Sender(ctx, "forbidden")
			return err
		})
		if attempts < 12 || attempts > 25 {
			t.Errorf("%d attempts in a minute, with pauses of up to 5 s", attempts)
		}
	})
	if !strings.Contains(log.String(), "amqp:unauthorized-access: not you") {
		t.Errorf("the log is %q", log.String())
	}
}

func TestHandlerKeepsItsContextForTheShutdownGrace(t *testing.T) {
	type key struct{}
	inBubble(t, Config{}, func(t *testing.T, n *node, c *Client) {
		n.put("in", "1", "2")
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
		began := time.Now()
		var reported []error
		opts := &ConsumeOptions{OnError: func(e *ConsumeError) { reported = append(reported, e) }}
		err := ConsumeWith(ctx, c, "in", opts, func(ctx context.Context, _ *Tx, _ *Delivery) error {
			cancel()
			<-ctx.Done()
			return errors.New(ctx.Value(key{}).(string))
		})
		if !errors.Is(err, context.Canceled) || time.Since(began) != 8*time.Second || n.depth("in") != 2 {
			t.Errorf("%v after %v, with %d messages left", err, time.Since(began), n.depth("in"))
		}
		if len(reported) != 1 || !IsRetryLater(reported[0]) ||
			!strings.Contains(reported[0].Error(), "grace is over: value") {
			t.Errorf("reported %v", reported)
		}
	})
}

func TestHandlerThatIgnoresItsTimeoutLosesItsMessage(t *testing.T) {
	inBubble(t, Config{IdleTimeout: time.Hour}, func(t *testing.T, n *node, c *Client) {
		n.put("in", "1")
		ctx, cancel := context.WithCancel(t.Context())
		opts := &ConsumeOptions{HandlerTimeout: time.Minute, OnError: func(*ConsumeError) {}}
		_ = ConsumeWith(ctx, c, "in", opts, func(ctx context.Context, tx *Tx, d *Delivery) error {
			defer cancel()
			out, _ := tx.Session().Sender(ctx, "out")
			err := tx.Send(ctx, out, d.Message)
			time.Sleep(64 * time.Second)
			early := n.depth("in")
			time.Sleep(2 * time.Second)
			if early != 0 || n.depth("in") != 1 || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
				t.Errorf("the queue has %d, then %d messages; the context: %v", early, n.depth("in"), ctx.Err())
			}
			return err
		})
		if n.depth("out") != 0 {
			t.Error("the late handler's transaction was committed")
		}
	})
}

func TestConsumeEndsPromptlyWithoutABroker(t *testing.T) {
	for name, fault := range map[string]func(*node){
		"down":   func(n *node) { n.set(func() { n.down = true }); n.kill() },
		"silent": func(n *node) { n.set(func() { n.mute, n.down = true, true }) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Config{Logger: slog.New(slog.DiscardHandler)}, func(t *testing.T, n *node, c *Client) {
				n.put("in", "1")
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				began := time.Now()
				var reported []string
				opts := &ConsumeOptions{Workers: 3, OnError: func(e *ConsumeError) { reported = append(reported, e.Error()) }}
				err := ConsumeWith(ctx, c, "in", opts, func(context.Context, *Tx, *Delivery) error { fault(n); return nil })
				if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > 13*time.Second {
					t.Errorf("%v after %v", err, time.Since(began))
				}
				if len(reported) != 2 || !strings.Contains(reported[0], "no connection to a node with a majority") {
					t.Errorf("reported %q, want the outage and the commit", reported)
				}
			})
		})
	}
}

func TestConsumeRefusesBadOptions(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, _ *node, c *Client) {
		fn := func(context.Context, *Tx, *Delivery) error { return nil }
		for want, opts := range map[string]*ConsumeOptions{
			"Workers": {Workers: -1}, "Prefetch": {Prefetch: 10_001}, "HandlerTimeout": {HandlerTimeout: -1},
			"Shared": {Workers: 2, Subscription: &Subscription{}}, "Name": {Subscription: &Subscription{Shared: true}},
		} {
			if err := ConsumeWith(t.Context(), c, "in", opts, fn); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", want, err)
			}
		}
		if Consume(t.Context(), c, "in", 1, nil) == nil || Consume(t.Context(), c, "", 1, fn) == nil {
			t.Error("a nil handler or an empty address was accepted")
		}
	})
}

func TestRepeatedConnectionLossesAreLoggedRarely(t *testing.T) {
	var log strings.Builder
	inBubble(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(_ *testing.T, n *node, _ *Client) {
		for range 90 {
			n.kill()
			time.Sleep(time.Second)
		}
		time.Sleep(15 * time.Second)
		n.kill()
		time.Sleep(time.Second)
		synctest.Wait()
	})
	if n := strings.Count(log.String(), "connection lost"); n != 3 {
		t.Errorf("%d warnings, want one at the start, one after a minute and one for the next outage", n)
	}
}
