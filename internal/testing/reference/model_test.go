package reference

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// message is what a client sends. Times are in milliseconds, and zero values mean "none".
type message struct {
	id, size   int
	priority   int
	ttl, delay int
	key        any // the application property "key"
	color      int // the application property "color"
	duplicate  string
	body       byte // with a duplicate ID, this is all that tells its body from that of another such message
	group      string
	unrouted   bool // it asks to skip routes
	replay     int  // the number of the replay that made this copy, or 0
}

// entry is a message in one queue or subscription.
type entry struct {
	*message
	place    int // rises with each arrival; the copies of a topic's message share stored
	stored   int
	position int // counts from 1 within its queue and priority

	due              int // while it is delayed
	backFrom, backTo int // while it is in back-off, which ends between the two
	holder           int // the consumer that has it
	delivery         int // rises with each delivery
	tx, branch       int // the open or prepared transaction that has accepted it
	failures         int
	attempts         int
	count            int   // the delivery count: failures, and deliveries lost with a consumer
	grouped          bool  // it was delivered, or backs off, as a member of its group
	rejectedBy       []int // consumers that do not get it again

	expires  int  // by its own TTL
	ttlFrom  int  // since when a TTL policy has applied
	parked   bool // it had to leave, and had nowhere to go
	outdated bool // a newer last value has arrived while it was held

	reason     string   // why it left its previous queue
	left       []string // the queues that it has left, the latest last
	via        []string // the queues from which transactions have passed it on
	firstPlace int      // its position in the first queue that it left
	firstBorn  int      // born of that queue, if it had a last-value key
	run        int      // how many of the latest moves were automatic
}

func (e *entry) held() bool    { return e.holder != 0 }
func (e *entry) away() bool    { return e.due != 0 || e.backTo != 0 }
func (e *entry) waiting() bool { return !e.held() && !e.away() }

// queue is a queue, or a subscription of a topic.
type queue struct {
	name, address string // they differ for a subscription
	color         int    // a subscription's selector
	paused        bool
	heldUp        bool           // a retry has kept other messages waiting, which no history lets the broker forget
	entries       []*entry       // in the order of delivery
	last          int            // the consumer that got the last message
	groups        map[string]int // the consumer of each group
	positions     [10]int        // how many messages of each priority have entered
	born          int            // rises with each new queue
}

func (q *queue) subscription() bool { return q.name != q.address }

func (q *queue) remove(e *entry) {
	q.entries = slices.DeleteFunc(q.entries, func(x *entry) bool { return x == e })
}

func (q *queue) insert(e *entry) {
	q.entries = append(q.entries, e)
	slices.SortStableFunc(q.entries, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.place, b.place))
	})
}

// where returns the entries that match, in a new slice.
func (q *queue) where(fits func(*entry) bool) []*entry {
	return slices.DeleteFunc(slices.Clone(q.entries), func(e *entry) bool { return !fits(e) })
}

// address is what a queue and a topic have in common.
type address struct {
	paused     bool
	autoDelete bool // a client created it while the policy said auto-delete
	duplicates []duplicate
}

type duplicate struct {
	id       string
	at       int
	body     byte
	conflict bool // it stands for the dead letter of another body with that ID
}

type consumer struct {
	id     int
	queue  string
	color  int // its selector
	credit int
	// oldest is its oldest unsettled delivery, and since is when that became the oldest.
	oldest, since int
}

// send is a message on its way to an address. A send that is not relayed goes over a link of its own.
type send struct {
	*message
	to      string
	relayed bool
	// conflict is true if it will be a dead letter, because its duplicate ID came with another body.
	conflict bool
	// beenIn lists the queues and subscriptions of the accepted messages that have its duplicate ID.
	beenIn []string
	// accepted counts those messages.
	accepted int
}

type transaction struct {
	sends   []send
	accepts []int // deliveries
	doomed  bool  // a queue or a delivery that it needs is gone
}

// model is the whole broker as the manual describes it.
type model struct {
	now       int
	counter   int // source of places and delivery numbers
	policies  map[string]settings
	routes    map[int]route // by slot
	addresses map[string]*address
	queues    []*queue // by name
	consumers [consumerSlots]consumer
	open      [txSlots]transaction
	prepared  [txSlots]*transaction
	// forgotten keeps the duplicate IDs of addresses that were auto-deleted.
	forgotten map[string][]duplicate
	// lapsed records, by address and ID, when each ID that has outlived its retention was stored.
	lapsed map[[2]string]int

	records   map[string][]string   // the history of each address
	originals map[string][]original // the part of it that a replay sends

	expired, displaced, dead int

	// These describe the current operation: the messages delivered to each consumer, and the noted events.
	delivered [consumerSlots][]string
	events    []string
}

const (
	consumerSlots = 4
	txSlots       = 2
)

func newModel() *model {
	return &model{
		now: 1, policies: map[string]settings{}, forgotten: map[string][]duplicate{}, lapsed: map[[2]string]int{},
		addresses: map[string]*address{topicX: {}, topicY: {}}, routes: map[int]route{}, records: map[string][]string{},
		originals: map[string][]original{},
	}
}

func (m *model) clone() *model {
	c := *m
	c.routes, c.records = maps.Clone(m.routes), maps.Clone(m.records)
	c.originals = maps.Clone(m.originals)
	c.policies, c.forgotten, c.addresses = maps.Clone(m.policies), maps.Clone(m.forgotten), maps.Clone(m.addresses)
	for name, a := range m.addresses {
		c.addresses[name] = &address{a.paused, a.autoDelete, slices.Clone(a.duplicates)}
	}
	c.lapsed, c.queues = maps.Clone(m.lapsed), slices.Clone(m.queues)
	for i, q := range m.queues {
		c.queues[i] = new(*q)
		c.queues[i].entries, c.queues[i].groups = slices.Clone(q.entries), maps.Clone(q.groups)
		for j, e := range q.entries {
			c.queues[i].entries[j] = new(*e)
		}
	}
	for i := range c.open {
		c.open[i].sends, c.open[i].accepts = slices.Clip(c.open[i].sends), slices.Clip(c.open[i].accepts)
	}
	for i := range c.delivered {
		c.delivered[i] = slices.Clip(c.delivered[i])
	}
	c.events = slices.Clip(c.events)
	return &c
}

func (m *model) next() int {
	m.counter++
	return m.counter
}

func (m *model) note(event string) { m.events = append(m.events, event) }

func (m *model) queue(name string) *queue {
	if at := slices.IndexFunc(m.queues, func(q *queue) bool { return q.name == name }); at >= 0 {
		return m.queues[at]
	}
	return nil
}

// queuesOf returns a queue itself, or the subscriptions of a topic.
func (m *model) queuesOf(address string) []*queue {
	return slices.DeleteFunc(slices.Clone(m.queues), func(q *queue) bool { return q.address != address })
}

// ensure returns a queue or subscription, and creates it and its address if necessary.
func (m *model) ensure(name string, byClient bool) *queue {
	if q := m.queue(name); q != nil {
		return q
	}
	q := &queue{name: name, groups: map[string]int{}, born: m.next()}
	q.address, _, _ = strings.Cut(name, "::")
	if m.addresses[q.address] == nil {
		autoDelete := byClient && m.rule(q.address, "auto-delete") == true
		m.addresses[q.address] = &address{autoDelete: autoDelete, duplicates: slices.Clone(m.forgotten[q.address])}
		delete(m.forgotten, q.address)
	}
	m.queues = append(m.queues, q)
	slices.SortFunc(m.queues, func(a, b *queue) int { return cmp.Compare(a.name, b.name) })
	return q
}

// The topics of the model. They always exist, except that the wildcard address needs a subscription.
const (
	topicX   = "t.x"
	topicY   = "t.y"
	wildcard = "t.*"
)

func isTopic(address string) bool { return strings.HasPrefix(address, "t.") }
func isDLQ(address string) bool   { return strings.HasPrefix(address, "DLQ.") }

// settings are those of one policy, by their names in the manual. Values are int, bool or string.
type settings map[string]any

var defaults = settings{
	"when-full": "refuse", "max-failures": 10, "redelivery-multiplier": 1, "auto-create": true,
	"duplicate-ids": 1 << 30, "duplicate-retention": 24 * 3_600_000, "on-duplicate": "skip",
}

// rule returns a setting for an address: that of the most specific policy that has it, or the default.
func (m *model) rule(address, setting string) any {
	if value := m.named(address, setting); value != nil {
		return value
	}
	return defaults[setting]
}

// named is rule without the default.
func (m *model) named(address, setting string) any {
	patterns := [...]string{address, "", "#"}
	switch {
	case isDLQ(address):
		patterns[2] = "DLQ.#"
	case isTopic(address):
		patterns[1] = "t.*"
	case strings.HasPrefix(address, "q."):
		patterns[1] = "q.*"
	}
	for _, pattern := range patterns {
		if value, ok := m.policies[pattern][setting]; ok {
			return value
		}
	}
	return nil
}

func (m *model) number(address, setting string) int {
	n, _ := m.rule(address, setting).(int)
	return n
}

func (m *model) text(address, setting string) string {
	s, _ := m.rule(address, setting).(string)
	return s
}
