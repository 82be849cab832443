package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
)

// Many goroutines send requests while the connections of both sides break. Each request gets its own reply or
// ends as unknown. A request is handled again only after the responder's transaction was rolled back, so its
// effects occur once.
func TestRequestAndReply(t *testing.T) {
	dial := singleNode(t)
	requester, _, requesterDialer := dial("asker")
	service, s, serviceDialer := dial("service")
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() {
		served <- oncemq.Reply(ctx, service, "double", 3, func(ctx context.Context, tx *oncemq.Tx, request *oncemq.Delivery) (*oncemq.Message, error) {
			done, err := tx.Session().Sender(ctx, "done")
			if err != nil {
				return nil, err
			}
			n, _ := request.Message.Value.(int64)
			return &oncemq.Message{Value: 2 * n}, tx.Send(ctx, done, &oncemq.Message{Value: n})
		})
	}()
	q := must[*oncemq.Requester](t)(requester.NewRequester(t.Context(), "double"))
	var answered, unknown atomic.Int64
	var wg sync.WaitGroup
	for worker := range int64(8) {
		wg.Go(func() {
			for i := range int64(50) {
				n := worker*1000 + i
				reply, err := q.Request(t.Context(), &oncemq.Message{Value: n, Subject: "double"})
				switch {
				case err == nil && reply.Value == 2*n:
					answered.Add(1)
				case errors.Is(err, oncemq.ErrOutcomeUnknown):
					unknown.Add(1)
				default:
					t.Errorf("%d: %v, %v", n, reply, err)
				}
			}
		})
	}
	for range 3 {
		requesterDialer.cut(t)
		serviceDialer.cut(t)
	}
	wg.Wait()
	if answered.Load() < 200 {
		t.Errorf("%d answered, %d unknown", answered.Load(), unknown.Load())
	}
	stop()
	if err := <-served; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	seen := map[any]int{}
	in := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "done", nil))
	for {
		d, err := in.ReceiveNoWait(t.Context())
		if errors.Is(err, oncemq.ErrNoMessage) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if seen[d.Message.Value]++; seen[d.Message.Value] > 1 {
			t.Errorf("%v was done twice", d.Message.Value)
		}
	}
	if n := int64(len(seen)); n < answered.Load() || n > answered.Load()+unknown.Load() {
		t.Errorf("%d answered, %d unknown, %d done", answered.Load(), unknown.Load(), n)
	}
	if err := q.Close(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := q.Request(t.Context(), oncemq.NewText("x")); !errors.Is(err, oncemq.ErrClosed) {
		t.Errorf("closed: %v", err)
	}
}

// A request expires at the deadline of its context. A request whose requester has gone is still handled, and
// only once.
func TestRequestWithoutReply(t *testing.T) {
	dial := singleNode(t)
	c, s, _ := dial("asker")
	service, _, _ := dial("service")
	q := must[*oncemq.Requester](t)(c.NewRequester(t.Context(), "nobody"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	failed := make(chan error, 1)
	go func() {
		_, err := q.Request(ctx, oncemq.NewText("1"))
		failed <- err
	}()
	look := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "nobody", &oncemq.ReceiverOptions{Browse: true}))
	ttl := must[*oncemq.Delivery](t)(look.Receive(t.Context())).Message.TTL
	if deadline, _ := ctx.Deadline(); ttl > time.Hour || ttl < time.Until(deadline)-time.Second {
		t.Errorf("the request expires after %v, and its context after %v", ttl, time.Until(deadline))
	}
	cancel()
	if err := <-failed; !errors.Is(err, oncemq.ErrOutcomeUnknown) || !errors.Is(err, context.Canceled) {
		t.Fatalf("without a responder: %v", err)
	}
	orphan, lonely, last := oncemq.NewText("orphan"), oncemq.NewText("lonely"), oncemq.NewText("last")
	orphan.ReplyTo = "temp-queue:0000000000000001-0000000000000000"
	sendAll(t, s, "service", orphan, lonely, last)
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	var taken []string
	err := oncemq.Reply(ctx, service, "service", 1, func(_ context.Context, _ *oncemq.Tx, request *oncemq.Delivery) (*oncemq.Message, error) {
		if request.Message.Value == "last" {
			cancel()
			return nil, errors.New("enough")
		}
		taken = append(taken, fmt.Sprint(request.Message.Value, request.Redelivered()))
		return nil, nil
	})
	if !errors.Is(err, context.Canceled) || fmt.Sprint(taken) != "[orphanfalse lonelyfalse]" {
		t.Errorf("%v, %v", taken, err)
	}
	left := must[*oncemq.Receiver](t)(s.NewReceiver(t.Context(), "service", nil))
	if got := receiveAll(t, left, false); got != "last" {
		t.Errorf("%q is left", got)
	}
}
