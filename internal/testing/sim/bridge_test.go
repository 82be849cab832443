package sim

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/client"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var (
	bridgeSeeds = flag.Uint64("bridge.seeds", testkit.ByForm[uint64](4, 12),
		"how many seeds TestBridgeMovesEachMessageOnceAndInOrder runs")
	bridgeSeed = flag.Uint64("bridge.seed", 0, "the first of them; with one seed, its transcript is printed")
)

// bridgeWorld is two clusters under faults, and a bridge from the address out to the queue in. Messages have
// priorities, the bridge has a selector, and the target is full at times and refuses large messages for good.
type bridgeWorld struct {
	*kernel
	sites          [2]*simulation // the first runs the bridge
	source, target *simulation
	topic          bool
	sendsTTLs      bool
	producer       *goClient
	sender         *client.Sender
	sent           []*parcel
	unanswered     int // sends and commands
}

// parcel is a numbered message, and what its sender was told.
type parcel struct {
	priority        uint8
	selected, large bool
	stored, unknown bool
	expires         bool // within a second
}

const bridgeMaxBytes = 48 << 10

func newBridgeWorld(seed uint64, trace io.Writer) *bridgeWorld {
	home := newSimulation(Config{Seed: seed, Nodes: 3, MaxSteps: 1_000_000, Trace: trace})
	home.knobs = home.turnKnobs()
	home.knobs.real = false
	away := &simulation{kernel: home.kernel}
	away.addParts()
	away.cluster.number = 1
	w := &bridgeWorld{kernel: home.kernel, sites: [2]*simulation{home, away}, topic: seed/3%2 == 1}
	w.source, w.target = w.sites[[]int{0, 1, 0}[seed%3]], w.sites[[]int{1, 0, 0}[seed%3]]
	for _, site := range w.sites {
		site.bootstrap()
		site.workload.newGoClient("bystander", false, func() {}) // some faults need a client to kill
	}
	highest := new(uint64)
	for _, n := range home.cluster.nodes {
		(&bridgeHost{home: home.workload, away: away.workload, n: n, highest: highest}).poll()
	}
	routing := map[bool]command.Routing{false: command.Anycast, true: command.Multicast}[w.topic]
	w.order(w.source, &command.QueueCreate{Name: "out", Routing: routing})
	w.order(w.target, &command.QueueCreate{Name: "in"})
	w.order(w.source, &command.PolicyPut{Pattern: "out", Values: []command.PolicyValue{
		{Setting: command.ExpiryAddress, Text: "out.expired"},
	}})
	w.limitTarget(0)
	w.await("the addresses are created", w.answered)
	w.addBridge()
	w.producer = w.client(w.source, "producer")
	w.sender = w.producer.s.NewSender("out", "")
	return w
}

func (w *bridgeWorld) addBridge() {
	put := &command.BridgePut{Bridge: command.Bridge{
		Name: "b", Selector: "color = 'red'", From: command.BridgeEnd{Address: "out", Topic: w.topic},
		To: command.BridgeEnd{Address: "in"},
	}}
	parsed, err := selector.Parse(put.Bridge.Selector)
	if err != nil {
		panic(err)
	}
	put.Filter = parsed.AppendTo(nil)
	if hosts := []string{address(1), address(2), address(3)}; w.source != w.sites[0] {
		put.Bridge.From.Hosts = hosts
	} else if w.target != w.sites[0] {
		put.Bridge.To.Hosts = hosts
	}
	w.order(w.sites[0], put)
	w.await("the bridge runs", w.is(command.BridgeRunning))
}

// client returns a client that no fault kills.
func (w *bridgeWorld) client(site *simulation, name string) *goClient {
	g := site.workload.newGoClient(name, false, func() {})
	site.workload.agents = site.workload.agents[:len(site.workload.agents)-1]
	return g
}

// order proposes a command, and repeats it until it is answered.
func (w *bridgeWorld) order(site *simulation, cmd command.Command) {
	w.unanswered++
	answered := false
	var try func()
	try = func() {
		if n := site.cluster.leader(); !answered && n.up && !n.paused {
			_ = n.step.Request(cmd, func(_ command.Effect, err error) { // the next try repeats it
				if err == nil && !answered {
					answered = true
					w.unanswered--
				}
			})
			n.kick()
		}
		if !answered {
			w.after(time.Second, try)
		}
	}
	try()
}

func (w *bridgeWorld) change(action command.BridgeAction) {
	w.order(w.sites[0], &command.BridgeChange{Name: "b", Action: action})
}

// limitTarget makes the target refuse messages above a number, unless that is 0.
func (w *bridgeWorld) limitTarget(messages uint64) {
	w.order(w.target, &command.PolicyPut{Pattern: "in", Values: []command.PolicyValue{
		{Setting: command.MaxMessages, Number: messages},
		{Setting: command.MaxBytes, Number: bridgeMaxBytes},
		{Setting: command.WhenFull, Number: []uint64{command.FullRefuse, command.FullHold}[w.rng.IntN(2)]},
		{Setting: command.ExpiryAddress, Text: "in.expired"},
	}})
}

func (w *bridgeWorld) answered() bool { return w.unanswered == 0 }

func (w *bridgeWorld) info() (b state.BridgeInfo) {
	b.State = command.BridgeRemoved
	if m := w.sites[0].cluster.machine(); m != nil {
		for _, b = range m.Bridges(0) {
		}
	}
	return b
}

func (w *bridgeWorld) is(s command.BridgeState) func() bool {
	return func() bool { return w.answered() && w.info().State == s }
}

// await runs the world until cond holds, and ends it if that takes too long.
func (w *bridgeWorld) await(what string, cond func() bool) {
	for until := w.now + finishBound; w.fatal == "" && !cond(); {
		w.source.cluster.runUntil(w.now+100*time.Millisecond, nil)
		if w.now > until {
			w.fail("K10", "it does not happen that %s; the bridge is %s: %s", what, w.info().State, w.info().Error)
			w.fatal = what
		}
	}
}

func (w *bridgeWorld) send() {
	p := &parcel{priority: uint8(3 + w.rng.IntN(3)), selected: w.chance(85), large: w.chance(3)}
	w.sent = append(w.sent, p)
	color, body := map[bool]string{true: "red", false: "blue"}[p.selected], fmt.Sprint(len(w.sent)-1, " ")
	if p.large {
		body += strings.Repeat("x", bridgeMaxBytes)
	}
	header := msgcodec.Header{Priority: p.priority}
	p.expires = w.sendsTTLs && p.selected && !p.large && w.chance(20)
	if p.expires {
		header.TTL = msgcodec.Some(1 + w.rng.Uint32N(300))
	}
	m := msgcodec.AppendHeader(nil, &header)
	m = msgcodec.AppendApplicationProperties(m, msgcodec.Map{{Key: "color", Value: color}})
	x := w.sender.Send(msgcodec.AppendData(m, []byte(body)))
	w.unanswered++
	w.producer.k.then(&x.Op, func() {
		p.stored, p.unknown = x.Err() == nil, errors.Is(x.Err(), client.ErrUnknown)
		w.unanswered--
	})
	w.producer.a.pump()
}

// work sends messages while faults strike both clusters, and an operator fills the target and pauses the bridge.
func (w *bridgeWorld) work() {
	start := w.now
	w.sendsTTLs = true
	at := func(f func()) { w.after(w.between(0, w.knobs.length), f) }
	for range 40 {
		at(func() {
			for range 1 + w.rng.IntN(6) {
				w.send()
			}
		})
	}
	for _, site := range w.sites {
		for range w.knobs.faults {
			at(site.injector.randomFault())
		}
		at(func() { site.injector.cutClients(w.rng.IntN(40)) })
		at(func() { site.injector.loseAnswer(site.cluster.leader(), w.rng.IntN(40)) })
	}
	at(func() { w.sites[0].injector.forceElection(w.sites[0].cluster.leader(), 3) })
	for _, pair := range [][2]func(){
		{func() { w.limitTarget(1) }, func() { w.limitTarget(0) }},
		{func() { w.change(command.BridgePause) }, func() { w.change(command.BridgeResume) }},
	} {
		at(func() { pair[0](); w.after(w.between(0, time.Second), pair[1]) })
	}
	w.source.cluster.runUntil(start+w.knobs.length+time.Second, nil)
	for _, site := range w.sites {
		site.heal()
	}
	w.await("all requests are answered", w.answered)
	w.sendsTTLs = false
	w.limitTarget(0)
	w.change(command.BridgeResume)
	w.source.cluster.runUntil(w.now+time.Second, nil) // the TTLs end
}

// contents returns the numbers of the messages in a queue, in order of delivery, without consuming them.
func (w *bridgeWorld) contents(site *simulation, queue string) (numbers []int) {
	q, _ := site.cluster.machine().Queue(queue)
	if q.Depth == 0 || q.Topic {
		return nil
	}
	g := w.client(site, "reader of "+queue)
	r := g.s.Receive(client.Source{Address: queue, Browse: true})
	w.await(queue+" is read", func() bool {
		for d := r.Take(); d != nil; d = r.Take() {
			s, err := msgcodec.ParseSections(d.Payload, msgcodec.Limits{})
			var n int
			if _, bad := fmt.Sscan(string(s.Data(nil)[0]), &n); err != nil || bad != nil {
				w.fail("K2", "%s has a damaged message", queue)
			}
			numbers = append(numbers, n)
		}
		g.a.pump()
		return len(numbers) >= int(q.Depth)
	})
	g.leave()
	return numbers
}

// settle waits until the bridge has moved all that it should, and pauses it.
func (w *bridgeWorld) settle() {
	w.await("the source is emptied", func() bool {
		q, _ := w.source.cluster.machine().Queue("out")
		left := uint64(0)
		for _, p := range w.sent {
			if !p.selected && !w.topic && (p.stored || p.unknown) {
				left++
			}
		}
		return w.answered() && q.InFlight == 0 && q.Depth <= left
	})
	w.change(command.BridgePause)
	w.await("the bridge is paused", w.is(command.BridgePaused))
}

// check verifies that each message from the given one on is in exactly one place, and that the target has them in
// order.
func (w *bridgeWorld) check(from int) {
	places, last := make([][]string, len(w.sent)), map[uint8]int{}
	for _, queue := range []string{"in", "out", "DLQ.out", "in.expired", "out.expired"} {
		site := w.source
		if strings.HasPrefix(queue, "in") {
			site = w.target
		}
		for _, n := range w.contents(site, queue) {
			places[n] = append(places[n], queue)
			if queue == "in" && n >= from {
				if p := w.sent[n].priority; n < last[p] {
					w.fail("K4", "message %d has crossed after message %d", n, last[p])
				} else {
					last[p] = n
				}
			}
		}
	}
	for n := from; n < len(w.sent) && w.fatal == ""; n++ {
		var want []string
		switch p := w.sent[n]; {
		case p.unknown && places[n] == nil, !p.stored && !p.unknown, !p.selected && w.topic:
		case !p.selected:
			want = []string{"out"}
		case p.expires && len(places[n]) == 1 && strings.HasSuffix(places[n][0], ".expired"):
			want = places[n]
			w.count(want[0])
		case p.large:
			want = []string{"DLQ.out"}
			w.count("dead letter")
		default:
			want = []string{"in"}
			w.count("crossed")
		}
		if !slices.Equal(places[n], want) {
			w.fail("K2", "message %d is in %v, and should be in %v", n, places[n], want)
		}
	}
}

// loseEntries recovers a cluster by force from a node that has missed the latest messages. The bridge must halt, and
// must work again after a reset.
func (w *bridgeWorld) loseEntries(site *simulation) {
	w.change(command.BridgeResume)
	w.await("the bridge runs again", w.is(command.BridgeRunning))
	if slices.ContainsFunc(site.cluster.nodes, func(n *node) bool { return n.lostData }) {
		return // a disk has lied, so that node is no survivor whose log can be trusted
	}
	w.await("all nodes are up to date", site.cluster.allCaughtUp)
	survivor := site.cluster.otherThan(site.cluster.leader())
	survivor.crash(false)
	for range 20 {
		w.send()
	}
	w.await("the messages are sent", w.answered)
	w.source.cluster.runUntil(w.now+time.Second, nil)
	if len(survivor.durable.entries) > len(site.cluster.committed) || w.fatal != "" {
		return
	}
	w.producer.a.die(false)
	for _, n := range site.cluster.nodes {
		n.crash(false)
		n.gone = n != survivor
	}
	(&stage{simulation: site}).forceRecovery(survivor)
	survivor.start()
	w.await("the bridge halts", w.is(command.BridgeHalted))
	w.count("halted by a forced recovery")
	w.change(command.BridgeReset)
	w.await("the bridge runs after its reset", w.is(command.BridgeRunning))
	w.producer = w.client(w.source, "second producer")
	w.sender = w.producer.s.NewSender("out", "")
}

// simulateBridge runs one seed.
func simulateBridge(seed uint64, trace io.Writer) *bridgeWorld {
	w := newBridgeWorld(seed, trace)
	w.work()
	w.settle()
	w.check(0)
	switch {
	case len(w.violations) > 0:
		return w
	case seed/6%2 == 1:
		w.loseEntries([]*simulation{w.source, w.target}[seed/12%2])
	default: // a new bridge of the same name must not take the old one's numbers for its own
		w.change([]command.BridgeAction{command.BridgeRemove, command.BridgeDelete}[seed/12%2])
		w.await("the bridge is removed", w.is(command.BridgeRemoved))
		w.addBridge()
	}
	from := len(w.sent)
	for range 20 {
		w.send()
	}
	w.await("the last messages are sent", w.answered)
	w.source.cluster.runUntil(w.now+5*time.Second, nil)
	w.check(from)
	return w
}

func TestBridgeMovesEachMessageOnceAndInOrder(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	var trace io.Writer
	if *bridgeSeeds == 1 {
		trace = os.Stdout
	}
	var missing []string
	if *bridgeSeeds >= 4 {
		missing = []string{
			"crossed", "dead letter", "crash", "bridge blocked", "bridge outlives its leadership",
			"halted by a forced recovery", "out.expired",
		}
	}
	const maxFurtherSeeds = 200 // which run only while a situation is missing
	seen := map[string]int{}
	end := *bridgeSeed + *bridgeSeeds
	for seed := *bridgeSeed; seed < end || (len(missing) > 0 && seed < end+maxFurtherSeeds); seed++ {
		w := simulateBridge(seed, trace)
		if len(w.violations) > 0 {
			t.Errorf("-bridge.seeds 1 -bridge.seed %d: %s", seed, w.violations[0])
		}
		for what, n := range w.coverage {
			seen[what] += n
		}
		missing = slices.DeleteFunc(missing, func(what string) bool { return seen[what] > 0 })
	}
	t.Log(seen)
	for _, what := range missing {
		t.Errorf("no seed had the situation %q", what)
	}
}

func TestBridgeSimulationFindsMutants(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	defer mutant.Set("")
	for _, m := range mutant.Bridges() {
		if !mutant.Set(m) {
			t.Fatalf("there is no mutant %q", m)
		}
		var violations []string
		seed := uint64(0)
		for ; violations == nil && seed < 500; seed++ {
			violations = simulateBridge(seed, nil).violations
		}
		if violations == nil {
			t.Errorf("%s was not found", m)
		} else {
			t.Logf("%s: seed %d: %s", m, seed-1, violations[0])
		}
	}
}
