package sim

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// topic is the topic that the workload uses.
const topic = "topic://news"

func isTopic(address string) bool { return strings.HasPrefix(address, "topic://") }

// subscription records one subscription of a topic, from its first attach to its end, as its subscribers
// observed it. Each subscription has its own copy of a message.
type subscription struct {
	name      string // "" for a non-durable, unshared subscription
	container string
	pattern   string // the wildcard address that it subscribes to; "" for [topic]
	color     string // the color that it selects, or "" for all
	durable   bool
	shared    bool
	noLocal   bool
	stays     bool // its subscribers keep consuming while the run winds down, until they have every message

	// These are the moments at which the first attach was requested, an attach was first confirmed, and the
	// subscription began to end. Each is 0 until then.
	asked, confirmed, ending int64
	over                     bool // its deletion was confirmed
	copies                   map[*message]*message
}

func (w *checker) newSubscription(s subscription) *subscription {
	s.copies = map[*message]*message{}
	w.subscriptions = append(w.subscriptions, &s)
	return &s
}

// address returns the topic or pattern that it subscribes to.
func (s *subscription) address() string { return cmp.Or(s.pattern, topic) }

// source returns the source that its receivers attach with.
func (s *subscription) source(prefetch int) client.Source {
	from := client.Source{Address: s.address(), Selector: selectorOf(s.color), Prefetch: prefetch}
	if s.name != "" || s.noLocal {
		from.Subscription = &client.Subscription{Name: s.name, Durable: s.durable, Shared: s.shared, Global: s.shared, NoLocal: s.noLocal}
	}
	return from
}

func (s *subscription) about() string {
	if s.name == "" {
		return fmt.Sprintf("%s's subscription of %s", s.container, s.address())
	}
	return fmt.Sprintf("subscription %s of %s", s.name, s.address())
}

// wants reports whether a message matches the subscription's address, selector and no-local setting.
func (s *subscription) wants(m *message) bool {
	return reaches(m.queue, s.address()) && (s.color == "" || m.color == s.color) &&
		!(s.noLocal && m.container == s.container)
}

// due reports whether the subscription must deliver a message: it matches, and was published while the
// subscription existed. An outbox's message must wait for its topic's only durable subscription.
func (s *subscription) due(m *message) bool {
	existed := s.confirmed > 0 && (m.call > s.confirmed || m.outbox && s.durable)
	return m.sent == done && existed && s.ending == 0 && s.wants(m)
}

// published records that a client received a message from a subscription, and checks that the message belongs
// there (K2). It returns the subscription's copy.
func (w *checker) published(who string, s *subscription, payload []byte) *message {
	m := w.delivered(who, s.address(), payload)
	if m == nil {
		return nil
	}
	w.count("topic: delivery")
	if s.pattern != "" {
		w.count("topic: delivery by a wildcard")
	}
	switch {
	case !s.wants(m):
		w.fail("K2", "%s got %s from %s, which isn't for it (color %q, by %s)", who, m.id, s.about(), m.color, m.container)
	case m.told != 0 && m.told < s.asked:
		w.fail("K2", "%s got %s from %s, which was published before that stood", who, m.id, s.about())
	}
	c := s.copies[m]
	if c == nil {
		c = &message{id: m.id, queue: s.about(), producer: m.producer, n: m.n, traits: m.traits, sent: m.sent}
		s.copies[m] = c
	}
	c.seen++
	if c.seen > 1 {
		w.count("topic: redelivery")
	}
	return c
}

// checkSubscriptions checks that each subscription delivered the messages that were published while it existed,
// that each was consumed once, and that no other message was (K1, K2, K3).
func (w *checker) checkSubscriptions() {
	for _, s := range w.subscriptions {
		for _, m := range w.history.list {
			if isTopic(m.queue) {
				w.checkCopy(s, m, s.copies[m])
			}
		}
	}
}

func (w *checker) checkCopy(s *subscription, m, c *message) {
	there, maybe := 0, 0
	if c != nil {
		there = c.drained
		for _, h := range c.settles {
			switch h.result {
			case done:
				there++
			case pending:
				maybe++
			case undone:
			}
		}
	}
	switch {
	case there > 1:
		w.fail("K3", "%s: consumed %d times from %s", m.about(), there, s.about())
	case there > 0 && m.sent == undone:
		w.fail("K2", "%s: its send did not happen, and it came from %s", m.about(), s.about())
	case !s.durable || there+maybe > 0 || !s.due(m):
	case w.mayHaveExpired(m):
		w.count("topic: message expired")
	default:
		w.fail("K1", "%s: published to %s, where it never came", m.about(), s.about())
	}
}

// drainTopics consumes the remaining messages of the durable subscriptions that still exist.
func (w *workload) drainTopics(d *drainer) {
	for _, s := range w.checker.subscriptions {
		if !s.durable || s.over || s.asked == 0 {
			continue
		}
		last := map[string]int{}
		var g *goClient
		g = w.newGoClient(s.container, false, func() {
			r := g.s.Receive(s.source(100))
			g.k.available[r] = func() { d.takeCopies(g, r, s, last) }
			d.takeCopies(g, r, s, last)
		})
	}
}

func (d *drainer) takeCopies(g *goClient, r *client.Receiver, s *subscription, last map[string]int) {
	for x := r.Take(); x != nil; x = r.Take() {
		c := d.w.checker.published("drain", s, x.Payload)
		if c == nil {
			continue
		}
		d.w.checker.inOrder(last, c, x.Attempt(), "drain")
		d.open++
		op := x.Settle(&amqp.Accepted{})
		g.k.then(&op.Op, func() {
			d.open--
			if op.Err() != nil {
				d.w.fail("K10", "drain can't settle %s of %s: %v", c.id, s.about(), op.Err())
				return
			}
			d.w.count("topic: left over")
			c.drained++
		})
	}
}
