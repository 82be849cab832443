package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// traits are what a message says of itself that decides when, in which order and to whom it is handed out. In most worlds none has any.
type traits struct {
	priority uint8 // 4 is the usual one
	color    string
	group    string // its group-id, "" for none
	unique   bool   // its id is its duplicate id
	// ttl and delay are 0 where there is none. A ttl of longTTL never ends in a world: such a message must not expire.
	ttl, delay time.Duration
	// before is the log's time when it came up: it was stored at that or later; after when somebody was told that it is stored, 0: nobody yet.
	before, after time.Duration
}

const (
	usualPriority = msgcodec.DefaultPriority
	longTTL       = 30 * 24 * time.Hour
)

// colors are what selectors ask for.
var colors = []string{"red", "blue", "green"}

// dress gives a new message its traits.
func (w *checker) dress(m *message) {
	m.priority = usualPriority
	if m.queue == lastValue {
		m.color = colors[w.rng.IntN(len(colors))]
	}
	if m.queue == grouped {
		m.group = colors[w.rng.IntN(len(colors))]
	}
	if !w.knobs.traits || !w.dressed(m.queue) {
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
		m.ttl = w.between(100*time.Millisecond, 3*time.Second)
		if w.chance(30) {
			m.ttl = longTTL
		}
	}
}

// dressed says that messages of an address have traits: not where the order or number of all is counted.
func (w *checker) dressed(queue string) bool {
	return queue == "a" || queue == "b" || queue == "c" || queue == picked || isTopic(queue)
}

// payload is the message on the wire.
func (m *message) payload() []byte { return m.encode(nil) }

// encode is payload with properties.
func (m *message) encode(properties *msgcodec.Properties) (b []byte) {
	if m.priority != usualPriority || m.ttl > 0 {
		h := msgcodec.Header{Priority: m.priority}
		if m.ttl > 0 {
			h.TTL = msgcodec.Some(uint32(m.ttl / time.Millisecond))
		}
		b = msgcodec.AppendHeader(b, &h)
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
		b = msgcodec.AppendApplicationProperties(b, msgcodec.Map{{Key: "_AMQ_DUPL_ID", Value: m.id}})
	case m.color != "":
		b = msgcodec.AppendApplicationProperties(b, msgcodec.Map{{Key: "color", Value: m.color}})
	}
	return msgcodec.AppendData(b, []byte(m.id))
}

// selectorOf asks for a color; "" for all.
func selectorOf(color string) string {
	if color == "" {
		return ""
	}
	return "color = '" + color + "'"
}

// fits is what a selector's consumer has to see, and nothing else (K2).
func (w *checker) fits(who string, m *message, color string) {
	if color != "" && m.color != color {
		w.fail("K2", "%s asks for what is %s, and got %s, which is %s", who, color, m.id, m.color)
	}
}

// inTime is K2 for delays: nothing comes before its time, by the log's clock.
func (w *checker) inTime(who string, m *message) {
	if m.delay == 0 {
		return
	}
	w.count("delayed message")
	if due := m.before + m.delay - time.Millisecond; w.logTime < due {
		w.fail("K2", "%s got %s %v before its time: it was delayed by %v", who, m.id, due-w.logTime, m.delay)
	}
}

// known notes that somebody was told that a message is stored.
func (w *checker) known(m *message) {
	if m.sent == done && m.after == 0 {
		m.after, m.told = max(w.logTime, 1), w.stamp()
	}
}

// mayHaveExpired says that a message's time may be over.
func (w *checker) mayHaveExpired(m *message) bool {
	return m.ttl > 0 && w.logTime >= m.before+m.ttl
}

// hasExpired says that it was over at a moment of the log, for certain: then nobody is given the message any more.
func (m *message) hasExpired(at time.Duration) bool {
	return m.ttl > 0 && m.after > 0 && at > m.after+m.ttl
}

// byProducer is whose order a message has a place in: that of its producer's with its priority, or of its group. One that was delayed has none.
func (m *message) byProducer() (key string, ok bool) {
	if m.producer == "" || m.delay > 0 || m.queue == retried { // others pass a message that is in back-off
		return "", false
	}
	if m.priority == usualPriority {
		return m.producer + m.group, true
	}
	return m.producer + string('0'+rune(m.priority)), true
}

// watchTime keeps the log's time, which never goes back: what a ttl and a delay are measured in.
func (w *checker) watchTime(n *node) {
	if w.knobs.traits || w.knobs.features {
		w.logTime = max(w.logTime, time.Duration(n.step.Machine().Lasting()-began.UnixMilli())*time.Millisecond)
	}
}

// turnTraitKnobs draws what is in three of eight groups of four seeds, and now and then where members change. Others have not heard of it: their worlds are what they were.
func (w *world) turnTraitKnobs(k *knobs) {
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
	k.clients, k.polls, k.twins = 2, false, false // the others come in their place
}

// rightTime puts the log's civil time right once all is healed, where messages are delayed: clocks that were wrong have left it ahead, and it would stand for hours.
func (w *world) rightTime() {
	if !w.knobs.traits && !w.knobs.features {
		return
	}
	for _, n := range w.cluster.nodes {
		n.civil = 0
	}
	w.cluster.clocksRight, w.cluster.setting = true, true
	o := &operator{w: w.cluster}
	set := func() command.Command { return &command.SetTime{Civil: began.Add(w.now).UnixMilli(), By: "operator"} }
	o.ask(set, func(e command.Effect) {
		if e.Refusal != nil {
			w.fail("K6", "civil time can't be set: %s", e.Refusal.Description)
		}
		w.cluster.timeSet, w.cluster.setting = true, false
	})
}
