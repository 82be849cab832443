package state

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// model is the simplest queue that follows the guarantees: a list that is searched from the front every time.
type model struct {
	messages []*modelMessage // by priority, and then in the order sent
	links    []*modelLink    // in the order attached
	turn     int             // index in links of the last one that got a message, or -1
	dead     []string
	consumed map[string]bool
	groups   map[int]*modelGroup
}

// modelGroup records the owner of a group.
type modelGroup struct {
	link   *modelLink
	closed bool
}

// mayHave reports whether x's group belongs to l or is free.
func (m *model) mayHave(l *modelLink, x *modelMessage) bool {
	g := m.groups[x.group]
	if x.group == 0 || len(x.excluded) > 0 || g == nil || g.link == l {
		return true
	}
	return g.link.gone && !m.inFlight(x.group)
}

// inFlight reports whether any link holds a message of a group.
func (m *model) inFlight(group int) bool {
	return slices.ContainsFunc(m.messages, func(x *modelMessage) bool { return x.group == group && x.holder != nil && !x.outside })
}

// join makes l the owner of the group of x, which it has just received.
func (m *model) join(l *modelLink, x *modelMessage) {
	if x.outside = len(x.excluded) > 0; x.group != 0 && !x.outside {
		m.groups[x.group] = &modelGroup{l, x.closes}
	}
}

type modelMessage struct {
	body            string
	colour          int
	priority        uint8
	ref             command.DeliveryRef
	count, failures int
	seen            bool
	holder          *modelLink
	excluded        []*modelLink
	announced       uint64 // its position among its link's deliveries
	group           int    // 0 for none
	closes          bool
	outside         bool // it was delivered outside its group, having been marked undeliverable-here
}

type modelLink struct {
	conn      *peer
	number    uint32
	credit    int
	gone      bool
	colour    int // the colour that its selector matches, or 0 for all
	announced uint64
	holds     []*modelMessage // in order of delivery
}

// dispatch gives the first suitable message to each link with credit in turn, until none is left.
func (m *model) dispatch() (told []string) {
	for misses, at := 0, m.turn; misses < len(m.links); {
		at = (at + 1) % len(m.links)
		l := m.links[at]
		i := slices.IndexFunc(m.messages, func(x *modelMessage) bool {
			return x.holder == nil && !slices.Contains(x.excluded, l) && (l.colour == 0 || l.colour == x.colour) &&
				m.mayHave(l, x)
		})
		if l.gone || l.credit == 0 || i < 0 {
			misses++
			continue
		}
		misses = 0
		x := m.messages[i]
		l.credit--
		m.turn = at
		m.join(l, x)
		x.holder = l
		l.announced++
		x.announced = l.announced
		x.ref.Attempt++
		l.holds = append(l.holds, x)
		told = append(told, fmt.Sprintf("%x/%d %s %+v %d %v", l.conn.id, l.number, x.body, x.ref, x.count, !x.seen))
	}
	return told
}

func (m *model) remove(x *modelMessage) {
	m.messages = slices.DeleteFunc(m.messages, func(y *modelMessage) bool { return x == y })
	m.unhold(x)
}

func (m *model) unhold(x *modelMessage) {
	if x.holder != nil {
		x.holder.holds = slices.DeleteFunc(x.holder.holds, func(y *modelMessage) bool { return x == y })
		x.holder = nil
		if g := m.groups[x.group]; g != nil && g.closed && !m.inFlight(x.group) {
			delete(m.groups, x.group)
		}
	}
}

func (m *model) kill(x *modelMessage) {
	m.remove(x)
	m.dead = append(m.dead, x.body)
}

// giveBack returns x to the queue, and counts the attempt as the flags specify.
func (m *model) giveBack(x *modelMessage, counted, failed, seen bool) {
	m.unhold(x)
	if counted {
		x.count++
	}
	if failed {
		x.failures++
	}
	x.seen = x.seen || seen
	if x.failures >= redeliveryLimit {
		m.kill(x)
	}
}

func (m *model) settle(x *modelMessage, d command.Disposition) {
	switch d.Outcome {
	case command.Accepted:
		m.remove(x)
		m.consumed[x.body] = true
	case command.Rejected:
		m.kill(x)
	case command.Released:
		m.giveBack(x, false, false, true)
	case command.Modified:
		if d.UndeliverableHere && !slices.Contains(x.excluded, x.holder) {
			x.excluded = append(x.excluded, x.holder)
		}
		m.giveBack(x, d.Failed, d.Failed, true)
	}
}

// end ends a link. The messages in unwritten return unchanged, and the others are counted according to cause.
func (m *model) end(l *modelLink, unwritten []*modelMessage, cause command.EndCause) {
	for _, x := range unwritten {
		m.giveBack(x, false, false, false)
	}
	l.gone, l.credit = true, 0
	for _, x := range slices.Clone(m.messages) {
		x.excluded = slices.DeleteFunc(x.excluded, func(y *modelLink) bool { return y == l })
	}
	for i, x := range slices.Clone(l.holds) {
		lost := cause != command.EndClosed
		m.giveBack(x, lost, lost && i == 0 && cause != command.EndForced, true)
	}
}

// received picks how many of a link's deliveries its gateway node has received, and returns the held ones that
// it has not.
func (g *rig) received(l *modelLink) (n uint64, unseen []*modelMessage) {
	if l.announced == 0 {
		return noneReceived, nil
	}
	n = l.announced - min(l.announced, uint64(g.r.IntN(4)))
	for _, x := range l.holds {
		if x.announced > n {
			unseen = append(unseen, x)
		}
	}
	if n == 0 {
		n = noneReceived
	}
	return n, unseen
}

// rig drives a machine and the model with the same random commands.
type rig struct {
	*testBroker
	model
	r *rand.Rand
	// These are the numbers of different colours, priorities and groups. Zero turns the feature off.
	colours, priorities, grouping int
	numbers                       map[uint8]uint64 // the last sequence number of each priority
	conns                         []*peer
	sent                          int
}

func (g *rig) living() (all []*modelLink) {
	for _, l := range g.links {
		if !l.gone {
			all = append(all, l)
		}
	}
	return all
}

func (g *rig) pick(from []*modelMessage, percent int) (some []*modelMessage) {
	for _, x := range from {
		if g.r.IntN(100) < percent {
			some = append(some, x)
		}
	}
	return some
}

func refsOf(some []*modelMessage) (refs []command.DeliveryRef) {
	for _, x := range some {
		refs = append(refs, x.ref)
	}
	return refs
}

func (g *rig) step() {
	living := g.living()
	k := g.r.IntN(100)
	if len(living) == 0 || k < 4 && len(living) < 5 {
		p := g.conns[g.r.IntN(len(g.conns))]
		l := &modelLink{conn: p, number: uint32(len(g.links) + 1)}
		if g.colours > 0 {
			l.colour = g.r.IntN(g.colours + 1)
		}
		g.links = append(g.links, l)
		p.do(p.node, &command.LinkOpen{Conn: p.id, Link: l.number, Address: "q", Create: true, Filter: colours(g, l.colour)})
		return
	}
	l := living[g.r.IntN(len(living))]
	p := l.conn
	switch {
	case k < 35:
		g.sent++
		x := &modelMessage{body: fmt.Sprint(g.sent), priority: seqnum.DefaultPriority}
		if g.colours > 0 {
			x.colour = 1 + g.r.IntN(g.colours)
			x.body = string(coloured(x.body, x.colour))
		}
		if g.grouping > 0 && g.r.IntN(5) > 0 {
			x.group, x.closes = 1+g.r.IntN(g.grouping), g.r.IntN(8) == 0
			x.body = string(grouped(fmt.Sprint(x.group), x.closes, []byte(x.body)))
		}
		if g.priorities > 0 {
			x.priority = uint8(g.r.IntN(g.priorities))
			x.body = string(withPriority([]byte(x.body), x.priority))
			x.priority = min(x.priority, 9)
		}
		g.numbers[x.priority]++
		// docs/format/state.md lists these priority codes.
		code := []uint64{4, 3, 2, 1, 0, 15, 14, 13, 12, 11}[x.priority]
		x.ref.Message = code<<60 | g.numbers[x.priority]
		at := slices.IndexFunc(g.messages, func(y *modelMessage) bool { return y.priority < x.priority })
		if at < 0 {
			at = len(g.messages)
		}
		g.messages = slices.Insert(g.messages, at, x)
		p.do(p.node, &command.Send{Conn: p.id, Link: 1000, Address: "q", Message: []byte(x.body)})
	case k < 55:
		n := g.r.IntN(4)
		l.credit += n
		p.do(p.node, &command.Allow{Conn: p.id, Link: l.number, Messages: uint32(n), Bytes: 1 << 20})
	case k < 90:
		d := command.Disposition{Outcome: command.DeliveryOutcome(1 + g.r.IntN(4))}
		if d.Outcome == command.Rejected && g.r.IntN(3) > 0 {
			d.Outcome = command.Modified
		}
		if d.Outcome == command.Modified {
			d.Failed, d.UndeliverableHere = g.r.IntN(2) == 0, g.r.IntN(3) == 0
		}
		some := g.pick(l.holds, 60)
		refs := refsOf(some)
		for _, x := range some {
			g.model.settle(x, d)
		}
		p.do(p.node, &command.Settle{Conn: p.id, Link: l.number, Request: 1, Disposition: d, Refs: refs})
		if e := g.one(command.EffectSettled); len(e.Refs) != 0 {
			g.Fatalf("lost %v", e.Refs)
		}
	case k < 93:
		n, unseen := g.received(l)
		some := g.pick(l.holds, 30)
		refs := refsOf(some)
		l.credit = 0
		for _, x := range append(unseen, some...) {
			g.giveBack(x, false, false, false)
		}
		p.do(p.node, &command.Withdraw{Conn: p.id, Link: l.number, Received: n, Unwritten: refs})
	case k < 97:
		n, unseen := g.received(l)
		some := g.pick(l.holds, 30)
		refs := refsOf(some)
		g.end(l, append(unseen, some...), command.EndClosed)
		p.do(p.node, &command.LinkEnd{Conn: p.id, Link: l.number, Closed: true, Received: n, Unwritten: refs})
	default:
		g.endConn(p)
	}
}

// endConn ends a connection whose client is lost, and opens another.
func (g *rig) endConn(p *peer) {
	c := &command.ConnEnd{Conn: p.id, Cause: []command.EndCause{command.EndReset, command.EndForced, command.EndClosed}[g.r.IntN(3)]}
	for _, l := range g.links {
		if l.conn == p && !l.gone {
			n, unseen := g.received(l)
			some := g.pick(l.holds, 30)
			c.Links = append(c.Links, command.LinkUnwritten{Link: l.number, Received: n, Unwritten: refsOf(some)})
			for _, x := range append(unseen, some...) {
				g.giveBack(x, false, false, false)
			}
		}
	}
	for _, l := range g.links {
		if l.conn == p && !l.gone {
			l.gone, l.credit = true, 0
			g.end(l, nil, c.Cause)
		}
	}
	p.do(p.node, c)
	g.conns[slices.Index(g.conns, p)] = nil
}

func (g *rig) compare() {
	g.Helper()
	var told []string
	for _, e := range g.kind(command.EffectDeliver) {
		for _, p := range g.conns {
			if p != nil && p.local == e.Local {
				told = append(told, fmt.Sprintf("%x/%d %s %+v %d %v", p.id, e.Link, g.body(e), e.Ref, e.Count, e.FirstAcquirer))
			}
		}
	}
	if want := g.dispatch(); !slices.Equal(told, want) {
		g.Fatalf("delivered\n%q, the model says\n%q", told, want)
	}
	held := 0
	for _, l := range g.links {
		held += len(l.holds)
	}
	g.wantDepth("q", uint64(len(g.messages)), uint64(held))
	g.wantDepth("DLQ.q", uint64(len(g.dead)), 0)
	if len(g.messages)+len(g.dead)+len(g.consumed) != g.sent {
		g.Fatalf("the model itself lost one")
	}
}

// Eighteen seeds have each combination of selectors, priorities and groups.
var modelSeeds = flag.Int("model", testkit.ByNight(18, 72), "seeds of TestAgainstModel; the fast form runs every fifth")

// The queue delivers the same messages as the naive model, in the same order, and each message is in exactly
// one place (C11, C13).
func TestAgainstModel(t *testing.T) {
	for seed := uint64(0); seed < uint64(*modelSeeds); seed += testkit.ByForm[uint64](5, 1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			g := &rig{
				testBroker: newBroker(t), r: rand.New(rand.NewPCG(seed, 7)),
				model: model{turn: -1, consumed: make(map[string]bool), groups: make(map[int]*modelGroup)},
			}
			g.colours = int(seed%2) * (1 + int(seed%3))
			g.priorities = []int{0, 3, 12}[seed/2%3]
			g.grouping = []int{0, 3, 12}[seed/6%3]
			g.numbers = make(map[uint8]uint64)
			for n := range command.NodeID(3) {
				g.conns = append(g.conns, g.connect(n+1, "c"))
			}
			g.do(1, &command.QueueCreate{Name: "q"})
			for range 250 {
				g.noTwin = g.r.IntN(4) > 0 // use the twin only now and then
				g.step()
				g.compare()
				for i, p := range g.conns {
					if p == nil {
						g.conns[i] = g.connect(command.NodeID(i+1), "c")
					}
				}
			}
			// All dead letters can be consumed.
			p := g.connect(1, "last")
			p.receiver(99, "DLQ.q", 10_000)
			if got := p.delivered(); len(got) != len(g.dead) {
				t.Fatalf("%d dead letters, want %d", len(got), len(g.dead))
			}
		})
	}
}
