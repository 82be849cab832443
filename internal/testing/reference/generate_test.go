package reference

import (
	"maps"
	"math/rand/v2"
	"slices"

	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// choices lists the values that each setting can get. Times are only a few milliseconds, so that timers
// coincide and overtake each other.
var choices = map[string][]any{
	"max-messages":          {0, 1, 2, 3},
	"max-bytes":             {0, 175, 350, 500},
	"when-full":             {"refuse", "hold", "ring", "dead-letter", "dead-letter"},
	"max-failures":          {0, 1, 2, 3},
	"redelivery-delay":      {0, 3, 8, 20, 20},
	"redelivery-multiplier": {1, 2},
	"max-redelivery-delay":  {0, 5, 12},
	"redelivery-jitter":     {0, 50},
	"dead-letter-address":   {"", "q.a", "q.b", "other", "DLQ.q.a", topicX},
	"expiry-address":        {"", "q.a", "q.b", "other", "DLQ.q.a", topicX},
	"default-ttl":           {0, 4, 9, 25},
	"max-ttl":               {0, 6, 14, 30},
	"exclusive":             {true, false},
	"last-value-key":        {"key", "key", ""},
	"auto-create":           {true, false},
	"auto-delete":           {true, true, false},
	"duplicate-ids":         {0, 1, 2},
	"duplicate-retention":   {5, 30},
	"on-duplicate":          {"skip", "reject"},
	"settle-timeout":        {0, 7, 20},
	"queue-of":              {"", "q.a", "q.b"},
}

// subscriptionColors are the subscriptions that consumers can create, with their selectors.
var subscriptionColors = map[string]int{"t.x::all": 0, "t.x::red": 1, "t.y::all": 0, "t.*::all": 0, "t.*::red": 1}

var weights = map[opKind]int{
	opSend: 22, opAttach: 5, opCredit: 10, opDetach: 2, opAccept: 2, opRelease: 2, opFail: 10, opReject: 4, opEnlist: 7,
	opTxSend: 6, opCommit: 2, opRollback: 2, opPrepare: 3, opCommitPrepared: 1, opRollbackPrepared: 1,
	opMove: 6, opCopy: 3, opRemove: 2, opPurge: 2, opPause: 1, opResume: 2, opDelete: 2, opCreate: 1, opClearIDs: 1,
	opPolicy: 7, opWait: 10, opReload: 3,
}

// generator creates one history. Each history concentrates on a random subset of the addresses, settings and
// message properties, because features then interact far more often than if all were always in use.
type generator struct {
	*rand.Rand
	kinds                    []opKind
	queues, targets, sources []string
	settings, properties     []string
	messages                 int
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

// some returns a random subset that includes each element with a probability in percent.
func some(g *generator, percent int, from ...string) []string {
	return slices.DeleteFunc(from, func(string) bool { return g.IntN(100) >= percent })
}

func generate(seed uint64, length int) (history []*op) {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 6))}
	for _, kind := range slices.Sorted(maps.Keys(weights)) {
		g.kinds = append(g.kinds, slices.Repeat([]opKind{kind}, weights[kind])...)
	}
	g.queues = append(some(g, 50, "q.b", "other", "DLQ.q.a"), "q.a", "q.a")
	g.targets, g.sources = g.queues, g.queues
	if g.IntN(3) == 0 {
		g.targets = append(some(g, 30, slices.Clone(g.queues)...), topicX, topicX, topicY)
		g.sources = append(some(g, 30, slices.Clone(g.queues)...), slices.Sorted(maps.Keys(subscriptionColors))...)
	}
	g.settings = append(some(g, 35, slices.Sorted(maps.Keys(choices))...),
		some(g, 35, "when-full", "max-messages", "redelivery-delay", "last-value-key", "expiry-address", "max-ttl")...)
	g.properties = some(g, 45, "priority", "ttl", "delay", "key", "color", "duplicate", "group")
	if slices.Contains(g.settings, "last-value-key") {
		g.properties = append(g.properties, "key")
	}
	if slices.Contains(g.settings, "redelivery-jitter") { // copies that come back at random times cannot be told apart
		g.kinds = slices.DeleteFunc(g.kinds, func(kind opKind) bool { return kind == opCopy })
	}
	switch g.IntN(5) {
	case 0:
		history = g.chain()
	case 1: // otherwise few operations meet a message in back-off
		history = []*op{{kind: opPolicy, name: "q.a", settings: settings{"max-failures": 10, "redelivery-delay": 20}}}
	}
	history = append(history, g.op(opPolicy), g.op(opPolicy), g.op(opAttach), g.op(opCreate))
	if seed%3 == 0 && !slices.Contains(g.settings, "redelivery-jitter") {
		history = append(history, g.useRoutes()...)
	}
	for len(history) < length {
		o := g.op(pick(g, g.kinds...))
		if last := history[len(history)-1]; last.first == nil && g.IntN(3) == 0 && sharesEntry(last, o) {
			o.first, history = last, history[:len(history)-1]
		}
		history = append(history, o)
	}
	return history
}

// useRoutes adds routes to the kinds of operation, and returns operations that create some.
func (g *generator) useRoutes() (start []*op) {
	g.kinds = append(g.kinds, opRoute, opRoute, opRoute, opRoute, opRemoveRoute)
	for _, name := range []string{"q.a", "q.b", "other"} {
		start = append(start, &op{kind: opSend, name: name, message: g.message()})
	}
	for range routeSlots {
		start = append(start, g.op(opRoute))
	}
	return start
}

// chain returns policies by which queues pass their expired and evicted messages to each other.
func (g *generator) chain() (policies []*op) {
	queues := []string{"q.a", "q.b", "other", "DLQ.q.a"}
	for _, name := range queues {
		policies = append(policies, &op{kind: opPolicy, name: name, settings: settings{
			"expiry-address": pick(g, queues...), "dead-letter-address": pick(g, queues...), "max-ttl": pick(g, 0, 2, 3),
			"max-messages": pick(g, 0, 1, 2), "when-full": pick(g, choices["when-full"]...),
		}})
	}
	return policies
}

// sharesEntry reports whether two operations can be in one log entry: the driver must not need the effects of the
// first for either. A purge, a policy change and a detach work in the background, so they can only be second.
func sharesEntry(first, second *op) bool {
	either := []opKind{opSend, opCredit, opAccept, opRelease, opFail, opReject, opCommit, opRollback}
	return (slices.Contains(either, first.kind) || first.kind == opMove || first.kind == opCopy) &&
		(slices.Contains(either, second.kind) || slices.Contains([]opKind{opPurge, opPolicy, opDetach}, second.kind))
}

func (g *generator) op(kind opKind) *op {
	o := &op{kind: kind, slot: g.IntN(consumerSlots), tx: g.IntN(txSlots), relayed: g.IntN(2) == 0}
	switch kind {
	case opSend, opTxSend:
		o.name, o.message = pick(g, g.targets...), g.message()
		o.message.unrouted = kind == opSend && o.message.size == 200 && o.message.id%2 == 0
	case opAttach:
		o.name, o.n = pick(g, g.sources...), g.IntN(4)
		o.color = subscriptionColors[o.name]
		if !isTopic(o.name) && g.uses("color") {
			o.color = 1
		}
	case opCredit:
		o.n = 1 + g.IntN(2)
	case opAccept, opRelease, opFail, opReject, opEnlist:
		o.n = g.IntN(3)
	case opMove, opCopy:
		o.name = pick(g, "DLQ.q.a", pick(g, g.queues...), pick(g, g.queues...))
		o.to, o.n = pick(g, g.queues...), g.mask()
	case opRemove:
		o.name, o.n = pick(g, g.queues...), g.mask()
	case opCreate:
		o.name = pick(g, g.queues...)
	case opPurge, opPause, opResume, opDelete, opClearIDs:
		o.name = pick(g, pick(g, g.targets...), pick(g, g.sources...))
	case opPolicy:
		o.name = pick(g, "#", "#", "q.*", "t.*", "DLQ.#", pick(g, g.targets...), pick(g, g.queues...))
		o.settings = settings{}
		for _, name := range some(g, pick(g, 0, 40, 80, 80, 80), slices.Clone(g.settings)...) {
			o.settings[name] = pick(g, choices[name]...)
		}
		if o.settings["redelivery-delay"] != nil && o.settings["max-failures"] == nil {
			o.settings["max-failures"] = 10 // see retriesTakeTurns
		}
	case opRoute:
		o.n = g.IntN(routeSlots)
		o.route = route{
			from: pick(g, g.targets...), to: pick(g, pick(g, g.targets...), pick(g, "q.a", "q.b", "other")),
			color: pick(g, 0, 0, 1, 2), copies: g.IntN(3) > 0, owner: pick(g, "", "", routeOwner),
		}
		if isTopic(o.route.from) && g.IntN(4) == 0 {
			o.route.owner = formerOwner
		}
		if o.route.color == 0 && g.IntN(4) == 0 {
			o.route.origin = pick(g, g.targets...)
		}
	case opRemoveRoute:
		o.n = g.IntN(routeSlots)
	case opWait:
		o.n = pick(g, 1, 1, 2, 3, 5, 12)
	default:
	}
	return o
}

// mask selects about three quarters of the first six messages of a queue.
func (g *generator) mask() int {
	some, more := g.IntN(64), g.IntN(64)
	return some | more
}

// uses reports, for two of three calls, whether the history uses a message property.
func (g *generator) uses(property string) bool {
	return slices.Contains(g.properties, property) && g.IntN(3) > 0
}

func (g *generator) message() *message {
	g.messages++
	x := &message{id: g.messages, size: pick(g, 150, 150, 200), priority: defaultPriority, color: 1 + g.IntN(2)}
	if g.uses("priority") {
		x.priority = pick(g, 1, 4, 7)
	}
	if g.uses("ttl") {
		x.ttl = pick(g, 2, 5, 11, 40)
	}
	if g.uses("delay") {
		x.delay = pick(g, 0, 3, 7, 18)
	}
	if x.ttl != 0 && x.ttl <= x.delay { // the broker refuses that, so only a policy's TTL ends before a delay
		x.ttl += x.delay
	}
	if slices.Contains(g.properties, "key") {
		x.key = pick[any](g, nil, "a", "a", msgcodec.Symbol("a"), int32(1), uint64(1))
	}
	if g.uses("duplicate") {
		x.duplicate = pick(g, "d1", "d2", "d3")
		x.body = pick[byte](g, 1, 1, 1, 2, 3)
	}
	if g.uses("group") {
		x.group = pick(g, "g1", "g2")
	}
	return x
}

// aim points a new operation at a consumer, transaction or queue on which it will have an effect. It does so
// only the first time that the operation is played, so that a shortened history keeps its meaning.
func (o *op) aim(m *model) {
	if o.aimed {
		return
	}
	o.aimed = true
	if o.first != nil {
		o.first.aim(m)
	}
	rotate := func(at *int, n int, fits func() bool) {
		for tries := 0; tries < n && !fits(); tries++ {
			*at = (*at + 1) % n
		}
	}
	switch o.kind {
	case opAttach, opCredit, opDetach:
		rotate(&o.slot, consumerSlots, func() bool { return (m.consumers[o.slot].id == 0) == (o.kind == opAttach) })
	case opAccept, opRelease, opFail, opReject, opEnlist:
		rotate(&o.slot, consumerSlots, func() bool {
			_, held := m.heldBy(&m.consumers[o.slot])
			return slices.ContainsFunc(held, func(e *entry) bool { return e.tx == 0 })
		})
	case opCommit, opRollback, opPrepare:
		rotate(&o.tx, txSlots, func() bool { return len(m.open[o.tx].accepts) > 0 })
	case opMove, opCopy:
		if q := m.queue(o.name); q != nil && len(q.entries) > 0 && o.relayed { // as dlq retry does
			if left := q.entries[0].left; len(left) > 0 && !isTopic(left[0]) {
				o.to = left[0]
			}
		}
	default:
	}
}
