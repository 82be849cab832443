package frontend

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

const (
	maxSubscriptions = 2048
	// defaultPrefetch is how many unacknowledged messages a subscription gets unless it asks for another number.
	defaultPrefetch = 1000
)

// subscriptions holds a connection's subscriptions.
type subscriptions struct {
	c    *conn
	all  []*subscription // by rising number
	last uint64
	// settling lists the acknowledgements outside transactions that wait for the log, oldest first.
	settling []settlement

	// These are scratch space for one delivery.
	message jms.Message
	frame   stomp.Frame
}

func (t *subscriptions) named(id string) *subscription {
	if at := slices.IndexFunc(t.all, func(k *subscription) bool { return k.id == id }); at >= 0 {
		return t.all[at]
	}
	return nil
}

// opening reports whether a SUBSCRIBE waits for the log. Further frames wait too: if one closed the consumer first, the
// gateway would not tell whether it was refused.
func (t *subscriptions) opening() bool { return len(t.all) > 0 && t.all[len(t.all)-1].opening != nil }

// idOf returns the name of the subscription that a frame is about. In STOMP 1.0 its destination is enough.
func (t *subscriptions) idOf(f *stomp.Frame) (string, *gateway.Refusal) {
	if f.Get("id") == "" && f.Get("destination") != "" {
		return nameOf(f, "destination")
	}
	return nameOf(f, "id")
}

func (t *subscriptions) onSubscribe(r *request, f *stomp.Frame) (no *gateway.Refusal) {
	k := &subscription{opening: r}
	if k.destination, no = nameOf(f, "destination"); no != nil {
		return no
	}
	if k.id, no = t.idOf(f); no != nil {
		return no
	}
	if k.prefetch, no = prefetchOf(f); no != nil {
		return no
	}
	if k.from, no = t.c.resolve(k.destination, f.Get("subscription-type")); no != nil {
		return no
	}
	o, no := t.consumerOptions(f, k)
	if no != nil {
		return no
	}
	if implied := t.named(k.destination); implied != nil && implied.implied {
		t.remove(implied)
	}
	if t.named(k.id) != nil {
		return refusal(command.CondIllegalState, "the connection already has a subscription with the id %q", k.id)
	}
	return t.add(k, o)
}

func (t *subscriptions) add(k *subscription, o gateway.ConsumerOptions) (no *gateway.Refusal) {
	if len(t.all) >= maxSubscriptions {
		return refusal(command.CondLimit, "a connection may have %d subscriptions", maxSubscriptions)
	}
	t.last++
	k.t = t
	k.number = t.last
	o.Name = k.id
	o.Presettled = k.mode == ackAuto
	if k.gw, no = t.c.session.AddConsumer(o, k); no == nil {
		t.all = append(t.all, k)
	}
	return no
}

// awaitReplies subscribes to the client's own temporary destination if a message names it as reply-to, as RabbitMQ
// does. The subscription's id is that name.
func (t *subscriptions) awaitReplies(name string, d destination) *gateway.Refusal {
	reads := func(k *subscription) bool { return k.destination == name || k.id == name }
	if t.c.temporaries[name] == "" || slices.ContainsFunc(t.all, reads) {
		return nil
	}
	name = strings.Clone(name)
	k := &subscription{id: name, destination: name, from: d, prefetch: defaultPrefetch, implied: true}
	return t.add(k, gateway.ConsumerOptions{Source: gateway.Source{Address: d.address, Routing: d.routing}})
}

// consumerOptions reads what a SUBSCRIBE frame wants to receive, and sets the subscription's mode.
func (t *subscriptions) consumerOptions(
	f *stomp.Frame, k *subscription,
) (o gateway.ConsumerOptions, no *gateway.Refusal) {
	mode := slices.Index([]string{"auto", "client", "client-individual"}, cmp.Or(f.Get("ack"), "auto"))
	k.mode, k.browses = ackMode(mode), f.Is("browser")
	if mode < 0 {
		return o, refusal(command.CondInvalid, "ack is %.40q, not auto, client or client-individual", f.Get("ack"))
	}
	o.Source = gateway.Source{Address: k.from.address, Routing: k.from.routing, Queue: k.from.queue, Browse: k.browses}
	if o.Subscription, no = t.subscriptionOf(f, k.id, k.from); no != nil {
		return o, no
	}
	if o.Disposal, no = disposalOf(f); no != nil {
		return o, no
	}
	if o.Handlers, no = wholeNumber(f, "oncemq-handlers"); no != nil {
		return o, no
	}
	if o.MaxBytes, no = wholeNumber(f, "oncemq-max-bytes"); no != nil {
		return o, no
	}
	t.c.logIgnoredArguments(f)
	k.shared = o.Subscription.Shared
	for _, header := range [...]string{"activemq.exclusive", "x-single-active-consumer"} {
		if f.Is(header) {
			k.exclusiveBy = header
		}
	}
	k.retroactive = f.Is("activemq.retroactive") && !o.Subscription.Durable
	k.prioritized = cmp.Or(f.Get("activemq.priority"), "0") != "0"
	switch {
	case k.browses && (k.from.routing == command.Multicast || o.Subscription.Named()):
		return o, refusal(command.CondNotAllowed, "only a queue can be browsed")
	case k.browses:
		o.Source.Routing = command.Anycast
	// Subscribing would replace a declared selector. Released programs rely on that if they have their own, and on
	// getting a subscription where a reader gets none.
	case t.c.extended && k.from.queue != "" && o.Subscription.Global && f.Get("selector") == "":
		o.Source.Routing = command.Multicast
		o.Subscription = command.Subscription{}
		o.OrSubscribe = true
	case o.Subscription.Named():
		o.Source.Routing, o.Source.Queue = command.Multicast, ""
	}
	o.Subscription.NoLocal = f.Is("no-local", "activemq.noLocal")
	if o.FilterText = f.Get("selector"); o.FilterText != "" {
		o.Filter, no = t.c.gw.ParseSelector(o.FilterText)
	}
	return o, no
}

// subscriptionOf returns the durable or shared subscription that a frame names, or the zero value.
func (t *subscriptions) subscriptionOf(
	f *stomp.Frame, id string, from destination,
) (s command.Subscription, no *gateway.Refusal) {
	// Artemis's durable subscriptions are those of JMS.
	own := f.Get("durable-subscription-name", "durable-subscriber-name", "activemq.subscriptionName")
	// RabbitMQ's are queues, which any connection can read.
	shared := command.Subscription{
		Name: f.Get("x-queue-name"), Shared: true, Global: true,
		Durable: f.Is("durable", "persistent") && !f.Is("auto-delete"),
	}
	// Such a queue lasts until RabbitMQ restarts, which a cluster never does. Only durable:true deletes it.
	if shared.Name != "" && outlivesConsumers(f) && f.Command == "SUBSCRIBE" {
		shared.Durable = true
	}
	switch topic := from.routing == command.Multicast || command.IsWildcard(from.address); {
	case from.routing == command.Anycast:
	case own != "" && t.c.clientID == "":
		no = refusal(command.CondIllegalState, "a durable subscription needs the header client-id in CONNECT")
	case own != "":
		s = command.Subscription{Name: own, Durable: true}
	case topic && from.queue != "":
		s = command.Subscription{Name: from.queue, Shared: true, Global: true, Durable: true}
	case topic && (shared.Name != "" || shared.Durable):
		// Clients use the same id for different topics, and a name belongs to one topic.
		s = shared
		s.Name = cmp.Or(s.Name, id+"@"+from.address)
	}
	return s, no
}

// prefetchOf returns how many unacknowledged messages a subscription may have.
func prefetchOf(f *stomp.Frame) (int, *gateway.Refusal) {
	for _, name := range [...]string{"prefetch-count", "activemq.prefetchSize", "consumer-window-size"} {
		h := stomp.Header{Name: name, Value: f.Get(name)}
		if h.Value == "" {
			continue
		} else if h.Value == "-1" || (h.Value == "0" && name == "prefetch-count") {
			return gateway.MaxUnsettled, nil
		}
		n, err := h.Number(math.MaxInt32)
		if err != nil {
			return 0, invalid(err)
		} else if name == "consumer-window-size" {
			n /= 1024 // it counts bytes
		}
		return min(max(int(n), 1), gateway.MaxUnsettled), nil
	}
	return defaultPrefetch, nil
}

// onUnsubscribe closes a subscription. It deletes a durable one if the frame repeats the headers that named it.
func (t *subscriptions) onUnsubscribe(r *request, f *stomp.Frame) *gateway.Refusal {
	id, noID := t.idOf(f)
	k := t.named(id)
	from := destination{routing: command.Multicast}
	if k != nil {
		from = k.from
		t.remove(k)
	} else if text := f.Get("destination"); text != "" {
		var no *gateway.Refusal
		if from, no = t.c.resolve(text, f.Get("subscription-type")); no != nil {
			return no
		}
	}
	if !f.Is("durable", "persistent") {
		from.queue = "" // its name is part of the destination, so naming it is no wish to delete it
	}
	s, no := t.subscriptionOf(f, id, from)
	switch {
	case no != nil:
		return no
	case s.Durable:
		name := command.SubscriptionName{Name: s.Name, Durable: true}
		if !s.Global {
			name.ClientID = t.c.clientID
		}
		t.c.gw.Catalog().DeleteSubscription(name, r.finish)
	case k == nil:
		return cmp.Or(noID, refusal(command.CondNotFound, "the connection has no subscription with the id %q", id))
	default:
		t.c.gw.Sync(r.ok) // a consumer that starts after the receipt, on any node, gets the returned messages first
	}
	return nil
}

// remove closes a subscription. Its unacknowledged messages return, except for those that transactions have.
func (t *subscriptions) remove(k *subscription) {
	for _, tx := range t.c.txs.open {
		tx.enlist(k)
	}
	k.gw.Close(gateway.Leave)
	t.all = slices.DeleteFunc(t.all, func(other *subscription) bool { return other == k })
}
