package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file chooses the values of which the commands of TestChaos consist.

var chaosNames = []string{
	"a", "a", "a", "b", "b", "dead", "DLQ.a", "DLQ.a", "DLQ.t", "$x",
	"t", "t", "t", "u", "t.1", "t.1", "t.2", "t.*", "t.#", "#",
}

func (c *chaos) byte() int {
	if len(c.bytes) == 0 {
		return 0
	}
	b := c.bytes[0]
	c.bytes = c.bytes[1:]
	return int(b)
}

// n returns a number below n, which may be 65,536 at most.
func (c *chaos) n(n int) int {
	if n > 64 {
		return (c.byte()<<8 | c.byte()) % n
	}
	return c.byte() % n
}

func (c *chaos) chance(percent int) bool { return c.byte()*100/256 < percent }

// pick returns one of the choices, or zero if there are none.
func pick[T any](c *chaos, choices ...T) (chosen T) {
	if len(choices) == 0 {
		return chosen
	}
	return choices[c.n(len(choices))]
}

// onlyIf returns the value if it is wanted, and otherwise zero.
func onlyIf[T any](wanted bool, value T) (zero T) {
	if wanted {
		return value
	}
	return zero
}

// amount returns a number of messages below n, or below a multiple of it in a run with deep backlogs.
func (c *chaos) amount(n int) int {
	if c.deep {
		return c.n(n * pick(c, 1, 25))
	}
	return c.n(n)
}

func (c *chaos) node() command.NodeID { return command.NodeID(1 + c.n(3)) }

func (c *chaos) user() string {
	if c.trait("other users", 15) {
		return pick(c, "bob", "bob", "bob", "ldap:anna", command.Anonymous)
	}
	return "alice"
}

func (c *chaos) roles() []string {
	return []string{pick(c, command.RoleClient, command.RoleAdmin, "alice")}
}

// queue returns the name of a queue or topic. Some are those that the broker has made.
func (c *chaos) queue() string {
	if len(c.m.addresses.byName) > 0 && c.chance(15) {
		return pick(c, sortedKeys(c.m.addresses.byName)...)
	}
	return pick(c, c.names...)
}

// target returns the name of an address to which the broker is to pass messages on.
func (c *chaos) target() string { return pick(c, c.queue(), c.queue(), pick(c, chaosNames...)) }

func (c *chaos) pattern() string {
	if c.chance(50) {
		return c.queue()
	}
	return pick(c, "#", "#", "#", "#.#", "*", "DLQ.#", "a.#")
}

// routing usually returns the routing that the name is meant for.
func (c *chaos) routing(name string) command.Routing {
	switch {
	case c.chance(5):
		return command.Routing(c.n(3))
	case name[0] == 't' || name == "u" || name == "#":
		return command.Multicast
	}
	return command.AnyRouting
}

func (c *chaos) inc(name string) command.Incarnation {
	q, _ := c.m.Queue(name)
	if c.chance(5) {
		q.Incarnation++
	}
	return q.Incarnation
}

func (c *chaos) subscription() (s command.Subscription) {
	if c.trait("one shared subscription", 25) {
		return command.Subscription{Name: "n", Durable: true, Shared: true, Global: true}
	}
	if c.chance(70) {
		s.Name = pick(c, "n0", "n1")
		s.Durable, s.Shared, s.Global = c.chance(70), c.trait("shared", 30), c.trait("global", 20)
	}
	s.NoLocal = c.trait("no-local", 15)
	if c.trait("qualified names", 10) {
		s.Existing = true
		s.Name = pick(c, "n0", "n1", "t", "a", "x.n0", "y.n1")
		s.Durable, s.Shared, s.Global = s.Durable && c.chance(30), s.Shared && c.chance(30), s.Global && c.chance(30)
	}
	return s
}

// deserted returns the IDs of the subscriptions whose consumers have all left with messages in flight.
func (c *chaos) deserted() []uint64 {
	all := c.m.subscriptions.byID
	return slices.DeleteFunc(sortedKeys(all), func(id uint64) bool {
		return all[id].inFlight == 0 || len(all[id].links) > 0 || !all[id].options.Named()
	})
}

// subscriptionID returns the topic and the ID of a subscription, if possible a deserted one.
func (c *chaos) subscriptionID() (topic string, id uint64) {
	all := c.m.subscriptions.byID
	if s := all[cmp.Or(pick(c, c.deserted()...), pick(c, sortedKeys(all)...))]; s != nil {
		return s.address.name, s.id
	}
	return "t", 1
}

func (c *chaos) subscriptionName() command.SubscriptionName {
	return command.SubscriptionName{ClientID: pick(c, "", "x", "y"), Name: pick(c, "n0", "n1"), Durable: c.chance(50)}
}

// selector returns an encoded selector and its text, or neither.
func (c *chaos) selector() ([]byte, string) {
	if !c.trait("selectors", 25) {
		return nil, ""
	}
	source := pick(c, "colour = 1", "colour = 1", "colour = 2", "colour = 3", "colour > 1", "colour IN (1, 2)",
		"JMSXDeliveryCount = 2", "JMSXGroupID = 'g0'", "JMSXGroupID NOT IN ('g1')", "colour = 1 AND JMSPriority = 4")
	return parsed(c, source), source
}

func (c *chaos) disposal() command.Disposal {
	if !c.trait("disposals", 10) {
		return command.Disposal{}
	}
	return command.Disposal{WithLastConsumer: c.chance(50), UnusedMillis: uint64(c.n(3) * 500)}
}

func (c *chaos) temporary() (command.Dynamic, command.Lifetime) {
	return pick(c, command.DynamicQueue, command.DynamicTopic, command.DynamicReplies), command.Lifetime(max(0, c.n(8)-4))
}

// conn returns the state of a connection, which is empty if it has ended.
func (c *chaos) conn(p *peer) *conn {
	if x := c.m.clients.conns[p.id]; x != nil {
		return x
	}
	return &conn{}
}

// someLink returns a link number, usually one of links.
func someLink[T any](c *chaos, links map[uint32]T) uint32 {
	if len(links) > 0 && c.chance(90) {
		return pick(c, sortedKeys(links)...)
	}
	return uint32(1 + c.n(8))
}

// link returns a link number, usually of a consumer. It prefers one that holds deliveries.
func (c *chaos) link(p *peer) uint32 {
	links := c.conn(p).links
	if n := someLink(c, links); links[n] != nil && links[n].held > 0 {
		return n
	}
	return someLink(c, links)
}

// freeLink returns a link number, usually one that the connection does not use.
func (c *chaos) freeLink(p *peer) uint32 {
	x, n := c.conn(p), uint32(1+c.n(8))
	for n < 10 && (x.links[n] != nil || x.senders[n] != nil || x.attached[n] != nil) {
		n++
	}
	return n
}

// session returns a session ID, usually one that is open on the connection.
func (c *chaos) session(p *peer) (id command.SessionID) {
	if x := c.m.clients.conns[p.id]; x != nil && len(x.sessions) > 0 && c.chance(75) {
		return x.sessions[c.n(len(x.sessions))].id
	}
	if len(c.sessions) > 0 && c.chance(85) {
		return c.sessions[len(c.sessions)-1-c.n(min(len(c.sessions), 6))]
	}
	return id
}

// waiting usually returns a session that the connection's client could resume.
func (c *chaos) waiting(p *peer) command.SessionID {
	if x := c.m.clients.conns[p.id]; x != nil && c.chance(80) {
		for _, id := range c.sessions {
			if s := c.m.sessions.byID[id]; s != nil && s.client == x.client && s.processNonce == x.nonce && s.conn == nil &&
				c.chance(50) {
				return id
			}
		}
	}
	return c.session(p)
}

func (c *chaos) tx(p *peer) (tx command.TxID) {
	if c.chance(25) {
		return tx
	}
	return command.NewTxID(c.session(p), uint64(c.n(12)))
}

func (c *chaos) known() (k command.Known) {
	if c.chance(40) {
		k.Through = uint64(c.n(12))
		if c.chance(40) {
			k.Unknown = []uint64{uint64(c.n(6)), uint64(4 + c.n(8))}
		}
	}
	return k
}

// received returns a Received count, most often the one that means "all".
func (c *chaos) received() uint64 {
	return []uint64{0, 0, noneReceived, uint64(1 + c.n(12))}[c.n(4)]
}

// someRefs returns a few deliveries, most of which the link holds.
func (c *chaos) someRefs(p *peer, link uint32) (refs []command.DeliveryRef) {
	if l := c.conn(p).links[link]; l != nil {
		refs = c.heldBy(l)
	}
	if c.trait("stale deliveries", 5) {
		invented := command.DeliveryRef{Message: uint64(c.n(20)), Attempt: uint32(c.n(4))}
		refs = append(refs, pick(c, pick(c, c.refs...).Ref, invented))
	}
	return refs
}

func (c *chaos) heldBy(l *link) (refs []command.DeliveryRef) {
	most, all := c.amount(6), c.deep || c.chance(50)
	for di := l.first; di != 0 && len(refs) < most; di = c.m.deliveries.records.At(di).next {
		if d := c.m.deliveries.records.At(di); all || c.chance(50) {
			refs = append(refs, command.DeliveryRef{Message: c.m.store.messages.At(d.message).seq, Attempt: d.attempt})
		}
	}
	return refs
}

func (c *chaos) disposition() command.Disposition {
	switch {
	case c.trait("accepts", 20):
		return command.Disposition{Outcome: command.Accepted}
	case c.trait("rejections", 15):
		return command.Disposition{Outcome: command.Rejected, Reason: pick(c, "", "bad")}
	case c.chance(20):
		return command.Disposition{Outcome: pick(c, command.Released, command.Accepted)}
	}
	d := command.Disposition{Outcome: command.Modified, Failed: c.chance(60), UndeliverableHere: c.trait("not here", 25)}
	if c.trait("annotations", 25) {
		d.Annotations = wrapMap(appendText(appendSymbol(nil, fmt.Sprint("k", c.n(3))), fmt.Sprint(c.n(9))), 2)
	} else if c.trait("bypasses", 25) {
		d.Annotations = bypassRequest
	} else if c.trait("named times", 40) {
		d.Annotations = retryAfter(c.millis()).Annotations
	}
	return d
}

// message returns a message whose body has the word "message". It adds the sections from the last to the first.
func (c *chaos) message() []byte {
	c.sent++
	m := fmt.Append(nil, "message ", c.sent)
	switch {
	case c.trait("duplicate IDs", 20):
		if c.chance(60) { // otherwise a used ID would always come with another body
			m = []byte("message again")
		}
		m = unique(pick(c, "_AMQ_DUPL_ID", "_HQ_DUPL_ID"), fmt.Sprint(c.amount(9)), string(m), 1+c.n(3))
	case c.chance(75):
		m = coloured(string(m), 1+c.amount(3))
	}
	switch {
	case c.trait("groups", 30):
		m = grouped(pick(c, "g0", "g1", "g2"), c.chance(15), m)
	case c.trait("callers", 30):
		m = fromCaller(pick(c, "r1", "r2"), pick(c, "", "", "", "g0"), m)
	case c.trait("message IDs", 30):
		m = identified(fmt.Sprint("id", c.n(20)), m)
	}
	switch {
	case c.trait("delays", 12):
		m = withDelay(m, forward.DeliveryDelay, c.millis())
	case c.trait("delivery times", 5):
		m = withDelay(m, forward.DeliveryTime, c.wall+c.millis())
	case c.trait("schedules", 8):
		m = withSchedule(m, c.millis())
	}
	if c.trait("delivery annotations", 3) {
		name := pick[msgcodec.Symbol](c, command.RestoreAnnotation, command.NoReturnAnnotation,
			command.SkipRoutesAnnotation, command.BridgeIDAnnotation, forward.FromOutbox)
		m = append(msgcodec.AppendDeliveryAnnotations(nil, msgcodec.Map{{Key: name, Value: pick(c, "1", "2")}}), m...)
	}
	switch {
	case c.trait("priorities", 20):
		m = withPriority(m, uint8(c.n(4)*3))
	case c.trait("TTLs", 25):
		m = withTTL(m, uint8(4+c.n(2)), uint32(c.millis()))
	}
	return m
}

func (c *chaos) millis() int64 { return int64(1 + c.amount(4)*1500) }

// policyValue returns a value that is small enough to matter in a short run. It fails for a number or text that it
// does not know, because no general rule finds such a value.
func (c *chaos) policyValue(info command.SettingInfo) command.PolicyValue {
	switch s := info.Setting; s {
	case command.MaxMessages, command.DuplicateIDs:
		return number(s, uint64(c.amount(12)))
	case command.MaxFailures, command.MaxInFlight:
		return number(s, uint64(c.n(4)))
	case command.MaxBytes, command.HistoryBytes:
		return number(s, uint64(c.amount(8)*100))
	case command.RedeliveryMultiplier:
		return number(s, uint64(100+c.n(200)))
	case command.RedeliveryJitter:
		return number(s, uint64(c.n(101)))
	case command.RedeliveryDelay, command.MaxRedeliveryDelay, command.DefaultTTL, command.MaxTTL,
		command.DuplicateRetention, command.SettleTimeout, command.SubscriptionExpiry, command.RetryFor, command.StallTime:
		return number(s, uint64(c.amount(4)*1500))
	case command.MaxRate, command.GroupRate:
		return number(s, uint64(onlyIf(c.chance(80), command.NewRate(pick[uint64](c, 1, 3, 50, 5000), 1000))))
	case command.History:
		return number(s, pick[uint64](c, 0, 1500, 6000, 60_000, hour, hour))
	case command.DeadLetterAddress, command.ExpiryAddress, command.QueueOf:
		return text(s, onlyIf(c.chance(85), c.target()))
	case command.LastValueKey:
		return text(s, pick(c, "", "colour", "colour", "_AMQ_DUPL_ID"))
	}
	if info.Kind != command.SettingFlag && info.Kind != command.SettingChoice {
		c.Fatalf("chaos.policyValue has no values for the setting %s", info.Name)
	}
	return number(info.Setting, uint64(c.n(int(info.Max)+1)))
}
