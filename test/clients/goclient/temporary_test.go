package goclient

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// goneAddress returns the address of a temporary queue whose owner has left.
func (r *testClient) goneAddress() string {
	replies := must(r.session.NewReceiver(r.ctx, "", &oncemq.ReceiverOptions{Temporary: true}))
	address := replies.Address()
	check(replies.Close(r.ctx))
	return address
}

func TestHandlerGoesOnAfterACallerHasLeft(t *testing.T) {
	t.Parallel()
	for name, handler := range senders {
		t.Run(name, func(t *testing.T) {
			r := newClient(t)
			answer := handler(r.goneAddress())
			r.fill(r.in, 3)
			p := r.start(oncemq.ConsumeOptions{}, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
				return errors.Join(answer(ctx, tx, d), forward(r.out)(ctx, tx, d))
			})
			if got := bodies(r.take(r.out, 3)); got != "012" {
				r.Errorf("forwarded %s", got)
			}
			p.stop()
			r.wantDepth("DLQ."+r.in, 0)
		})
	}
}

func TestRefusedReplyAddressFailsOnlyItsRequest(t *testing.T) {
	t.Parallel()
	node := cluster.Start(t, 1)
	refused := []string{"forbidden", "temp-topic:forbidden", "a.*", "activemq.management", strings.Repeat("x", 2<<20)}
	for _, name := range []string{"sender", "relay", "flattened", "Reply"} {
		t.Run(name, func(t *testing.T) {
			r := newClientOn(t, node.Cluster)
			r.cli("user", "add", name, "--password-file", "-")
			r.cli("grant", "set", name, r.in+"=consume", r.out+"=send,create")
			r.cli("policy", "set", r.in, "max-failures=1")
			service := r.dial(oncemq.Credentials{User: name, Password: "a long password"})
			for _, address := range append(refused, r.out) {
				check(must(r.session.Sender(r.ctx, r.in)).Send(r.ctx, &oncemq.Message{ReplyTo: address}))
			}
			send := func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
				return senders[name](d.Message.ReplyTo)(ctx, tx, d)
			}
			answer := func(context.Context, *oncemq.Tx, *oncemq.Delivery) (*oncemq.Message, error) {
				return oncemq.NewText("answer"), nil
			}
			r.launch(oncemq.ConsumeOptions{}, func(ctx context.Context, opts *oncemq.ConsumeOptions) error {
				if name == "Reply" {
					return oncemq.ReplyWith(ctx, service, r.in, opts, answer)
				}
				return oncemq.ConsumeWith(ctx, service, r.in, opts, send)
			})
			r.take(r.out, 1)
			r.take("DLQ."+r.in, len(refused))
		})
	}
}

func TestGoneTemporaryAddressIsNotWaitedForOutsideAHandler(t *testing.T) {
	r := newClient(t)
	m := &oncemq.Message{To: r.goneAddress()}
	anonymous := must(r.session.Sender(r.ctx, ""))
	_, attaching := r.session.Sender(r.ctx, m.To)
	inTx := r.session.InTx(r.ctx, func(tx *oncemq.Tx) error { return tx.Send(r.ctx, anonymous, m) })
	for _, err := range []error{attaching, inTx, anonymous.Send(r.ctx, m)} {
		if !errors.Is(err, oncemq.ErrTemporaryGone) || oncemq.IsRetryLater(err) {
			r.Errorf("%v: want ErrTemporaryGone, which is not retried later", err)
		}
	}
}

func TestClosedClientIsNotConnected(t *testing.T) {
	r := newClient(t)
	before := r.client.IsConnected()
	check(r.client.Close(r.ctx))
	if !before || r.client.IsConnected() {
		r.Errorf("connected before Close: %v, and after it: %v", before, r.client.IsConnected())
	}
}
