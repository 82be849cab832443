package sim

import (
	"cmp"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// traits are the headers and properties that decide when, in which order and to whom a message is delivered. In
// most runs all messages have the defaults.
type traits struct {
	priority uint8 // the default is 4
	color    string
	group    string // the group ID, or "" for none
	unique   bool   // its ID is also its duplicate ID
	usedID   string // the duplicate ID of an earlier message, which this one has too; or ""
	outbox   bool   // it has the mark of an outbox's relay
	// ttl and delay are 0 if not set. longTTL is longer than any run, so such a message must not expire.
	ttl, delay time.Duration
	// before and after are times of the log that bracket when the message was stored. after is 0 until the send
	// is confirmed.
	before, after time.Duration
}

const (
	usualPriority = msgcodec.DefaultPriority
	longTTL       = 30 * 24 * time.Hour
)

// colors are the values of the property that selectors test.
var colors = []string{"red", "blue", "green"}

// assignTraits gives a new message random traits.
func (w *checker) assignTraits(m *message) {
	m.priority = usualPriority
	if m.queue == lastValue {
		m.color = colors[w.rng.IntN(len(colors))]
	}
	if m.queue == routedSource {
		w.predictRoutes(m)
	}
	if m.queue == grouped || m.queue == serial || m.queue == holding {
		m.group = colors[w.rng.IntN(len(colors))]
	}
	if !w.knobs.traits || !w.hasTraits(m.queue) {
		return
	}
	m.before = w.logTime
	m.color = colors[w.rng.IntN(len(colors))]
	if w.chance(40) {
		m.priority = uint8(w.rng.IntN(10))
	}
	if w.chance(10) {
		m.delay = w.between(50*time.Millisecond, 3*time.Second)
	}
	if w.chance(15) {
		m.ttl = m.delay + w.between(100*time.Millisecond, 3*time.Second)
		if w.chance(30) {
			m.ttl = longTTL
		}
	}
}

// hasTraits reports whether messages to an address get random traits. They do not if a checker relies on their
// exact order or number.
func (w *checker) hasTraits(queue string) bool {
	return queue == "a" || queue == "b" || queue == "c" || queue == picked || isTopic(queue)
}

// payload returns the encoded message.
func (m *message) payload() []byte { return m.encode(nil) }

// encode returns the encoded message, with the given properties if they are not nil.
func (m *message) encode(properties *msgcodec.Properties) (b []byte) {
	if m.priority != usualPriority || m.ttl > 0 {
		h := msgcodec.Header{Priority: m.priority}
		if m.ttl > 0 {
			h.TTL = msgcodec.Some(uint32(m.ttl / time.Millisecond))
		}
		b = msgcodec.AppendHeader(b, &h)
	}
	if m.outbox {
		b = append(b, forward.OutboxSection()...)
	}
	if m.delay > 0 {
		b = msgcodec.AppendMessageAnnotations(b,
			msgcodec.Map{{Key: msgcodec.Symbol("x-opt-delivery-delay"), Value: m.delay.Milliseconds()}})
	}
	if properties == nil && m.group != "" {
		properties = &msgcodec.Properties{GroupID: m.group}
	}
	if properties != nil {
		b = msgcodec.AppendProperties(b, properties)
	}
	switch {
	case m.unique:
		b = msgcodec.AppendApplicationProperties(b, msgcodec.Map{{Key: "_AMQ_DUPL_ID", Value: cmp.Or(m.usedID, m.id)}})
	case m.color != "":
		b = msgcodec.AppendApplicationProperties(b, msgcodec.Map{{Key: "color", Value: m.color}})
	}
	return msgcodec.AppendData(b, m.body())
}

// selectorOf returns a selector for a color, or "" for all colors.
func selectorOf(color string) string {
	switch color {
	case "":
		return ""
	case "red":
		return "color LIKE 'r%'" // no index serves it, so that scans are tested too
	case "blue":
		return "color IN ('blue', 'navy')"
	}
	return "color = '" + color + "'"
}

// fits checks that a delivered message matches its consumer's selector (K2).
func (w *checker) fits(who string, m *message, color string) {
	if color != "" && m.color != color {
		w.fail("K2", "%s asks for what is %s, and got %s, which is %s", who, color, m.id, m.color)
	}
}

// inTime checks that a delayed message is not delivered early, by the log's clock (K2).
func (w *checker) inTime(who string, m *message) {
	if m.delay == 0 {
		return
	}
	w.count("delayed message")
	if due := m.before + m.delay - time.Millisecond; w.logTime < due {
		w.fail("K2", "%s got %s %v before its time: it was delayed by %v", who, m.id, due-w.logTime, m.delay)
	}
}

// known records when a message's sender learned that it is stored.
func (w *checker) known(m *message) {
	if m.sent == done && m.after == 0 {
		m.after, m.told = max(w.logTime, 1), w.nextMoment()
	}
}

// mayHaveExpired reports whether a message's TTL may have passed.
func (w *checker) mayHaveExpired(m *message) bool {
	return m.ttl > 0 && w.logTime >= m.before+m.ttl
}

// hasExpired reports whether a message's TTL had certainly passed at a time of the log. It must not be
// delivered after that.
func (m *message) hasExpired(at time.Duration) bool {
	return m.ttl > 0 && m.after > 0 && at > m.after+m.ttl
}

// byProducer returns the key of the sequence within which a message must stay in order: its producer, with its
// priority or its group. ok is false for a message that has no guaranteed order, such as a delayed one.
func (m *message) byProducer() (key string, ok bool) {
	if m.producer == "" || m.delay > 0 || m.queue == retried { // others overtake a message that is in back-off
		return "", false
	}
	if m.priority == usualPriority {
		return m.producer + m.group, true
	}
	return m.producer + string('0'+rune(m.priority)), true
}

// watchTime tracks the log's time, which never goes back. TTLs and delays are measured in it.
func (w *checker) watchTime(n *node) {
	if !w.knobs.traits && !w.knobs.features && !w.cfg.Customers && !w.hasSlowSweeps() {
		return
	}
	steady := n.step.Machine().SteadyTime()
	if w.logOrigin == 0 {
		w.logOrigin = min(steady, began.UnixMilli()) // a clock that is behind may have dated the first entry
	}
	w.logTime = max(w.logTime, time.Duration(steady-w.logOrigin)*time.Millisecond)
}

// turnTraitKnobs enables topics, traits and the other optional workloads. The seed's number selects them, in
// groups of four seeds, so the runs of all other seeds are unaffected.
func (w *simulation) turnTraitKnobs(k *knobs) {
	if w.cfg.Nodes != 0 {
		return
	}
	switch group := w.cfg.Seed / 4 % 8; {
	case group == 4:
		k.topics, k.traits = true, w.chance(50)
	case group == 6:
		k.topics, k.traits = w.chance(20), true
	case group%4 == 3 && w.cfg.Seed/32%2 == 1, k.members && w.cfg.Seed/32%16 == 7:
		k.ordered, k.repeats = true, w.chance(60)
	case group == 1 && w.cfg.Seed/32%2 == 0, k.members && w.cfg.Seed/32%16 == 3:
		k.prepares = true
	case group <= 1 && w.cfg.Seed/32%2 == 1, k.members && w.cfg.Seed/32%16 == 11:
		k.features = true
	case k.members && w.cfg.Seed/32%8 == 2:
		k.topics, k.traits = w.chance(50), true
	default:
		return
	}
	// the optional clients replace these
	k.clients = 2
	k.polls = false
	k.twins = false
}

// rightTime corrects the cluster's wall-clock time after the faults have ended, in runs that delay messages.
// Wrong clocks may have moved it hours ahead, and it would not advance until the true time caught up.
func (w *simulation) rightTime() {
	if w.cluster.clocks != nil || !w.knobs.traits && !w.knobs.features && !w.hasOutage() && !w.hasSlowSweeps() {
		return
	}
	for _, n := range w.cluster.nodes {
		n.wallOffset = 0
	}
	w.cluster.clocksRight, w.cluster.setting = true, true
	o := &operator{w: w.cluster}
	set := func() command.Command { return &command.SetTime{Wall: began.Add(w.now).UnixMilli(), By: "operator"} }
	o.ask(set, func(e command.Effect) {
		if e.Refusal != nil {
			w.fail("K6", "civil time can't be set: %s", e.Refusal.Description)
		}
		w.cluster.timeSet, w.cluster.setting = true, false
	})
}
