package goclient

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
)

func TestWorkersThatWouldMissOrRepeatATopicsMessagesAreRefused(t *testing.T) {
	r := newClient(t)
	r.cli("topic", "create", r.in)
	for _, address := range []string{r.in, "topic://" + r.in, "/topic/" + r.in, r.in + ".*"} {
		for _, options := range []oncemq.ConsumeOptions{
			{}, {Workers: 8}, {Workers: 2, NotDurable: true}, {Subscription: &oncemq.Subscription{NoLocal: true}},
		} {
			ctx, cancel := context.WithCancel(r.ctx)
			options.OnSubscribed = cancel
			err := oncemq.ConsumeWith(ctx, r.client, address, &options, forward(r.out))
			if _, isRefusal := errors.AsType[*oncemq.Error](err); !isRefusal || !strings.Contains(err.Error(), "TOPIC::NAME") {
				t.Errorf("%s with %+v: %v", address, options, err)
			}
			cancel()
		}
	}
}

func TestWorkerReadsATopicWithANameOrAsALiveListener(t *testing.T) {
	r := newClient(t)
	r.cli("topic", "create", r.in)
	for address, options := range map[string]oncemq.ConsumeOptions{
		r.in:                        {NotDurable: true},
		r.in + "::new":              {Workers: 2},
		"topic://" + r.in + "::two": {Workers: 2},
		"topic://" + r.in:           {Workers: 2, Subscription: &oncemq.Subscription{Name: "live", Shared: true}},
	} {
		ctx, cancel := context.WithCancel(r.ctx)
		options.OnSubscribed = func() { check(r.client.Send(r.ctx, r.in, oncemq.NewText("pears"))) }
		stop := func(context.Context, *oncemq.Tx, *oncemq.Delivery) error {
			cancel()
			return nil
		}
		if err := oncemq.ConsumeWith(ctx, r.client, address, &options, stop); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", address, err)
		}
		cancel()
	}
}
