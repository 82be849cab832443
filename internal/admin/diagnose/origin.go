package diagnose

import (
	"context"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Origins finds the queue or subscription that a dead letter came from.
type Origins struct {
	queues, topics map[string]bool
	byID, byName   map[string]Origin
}

// Origin is a queue, or a topic and the ID of one of its subscriptions. The zero value means none. A message
// that a topic has never published, because of its duplicate ID, has no subscription.
type Origin struct{ Address, Subscription string }

// ReadOrigins lists the possible origins of the messages in a dead-letter queue.
func ReadOrigins(ctx context.Context, from adminapi.Source, deadLetterQueue string) (*Origins, error) {
	queues, err := adminapi.ListQueues().All(ctx, from)
	if err != nil {
		return nil, err
	}
	subscriptions, err := adminapi.ListSubscriptions().All(ctx, from)
	if err != nil {
		return nil, err
	}
	o := &Origins{
		queues: map[string]bool{}, topics: map[string]bool{}, byID: map[string]Origin{}, byName: map[string]Origin{},
	}
	for _, q := range queues {
		o.topics[q.Name] = q.Kind == adminapi.KindTopic
		o.queues[q.Name] = !o.topics[q.Name] && q.Name != deadLetterQueue
	}
	for _, s := range subscriptions {
		origin, name := Origin{s.Topic, s.ID}, s.Topic+"::"+s.Name
		o.byID[s.ID] = origin
		if _, shared := o.byName[name]; shared { // a dead letter must not reach the wrong one
			origin = Origin{}
		}
		o.byName[name] = origin
	}
	return o, nil
}

// Of returns where a message died, or the zero Origin if that place was deleted or cannot be identified.
func (o *Origins) Of(d adminapi.Death) Origin {
	switch {
	case d.Subscription != "":
		return o.byID[d.Subscription]
	case o.queues[d.Queue], o.topics[d.Queue] && d.Reason == forward.ReasonDuplicateID:
		return Origin{Address: d.Queue}
	}
	return o.byName[d.Queue]
}
