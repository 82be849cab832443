package sim

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// coveringStride is short enough to meet every state.
const coveringStride = 31

var bridgeStride = flag.Int("bridge.stride", testkit.ByForm(97, coveringStride),
	"TestEveryBridgeCommandInEveryState runs every nth combination")

// operatedBridge is a bridge between single nodes whose only faults are those that its operator causes.
type operatedBridge struct {
	*bridgeWorld
	home, away, third *simulation
	config            command.Bridge
	claimName         string
	messages          int
	// These record what the manual allows after the steps so far.
	mayHalt, mayRepeat, mayLose, mayLeaveEnd, unreachable bool
	restoredHere                                          bool
}

// bridgeTroubles has the states of a bridge's ends. Each returns what ends it, or nil if nothing has to.
var bridgeTroubles = map[string]func(w *operatedBridge) (repair func()){
	"healthy": func(*operatedBridge) func() { return nil },
	"unreachable": func(w *operatedBridge) func() {
		w.unreachable = true
		w.away.cluster.cutOff[1] = true
		return func() { w.away.cluster.cutOff[1] = false }
	},
	"target-full": func(w *operatedBridge) func() {
		w.limitTarget(1)
		return func() { w.limitTarget(0) }
	},
	"target-deleted": func(w *operatedBridge) func() {
		w.mayLose = true
		w.do(w.target, &command.QueueDelete{Name: "in"})
		return func() { w.do(w.target, &command.QueueCreate{Name: "in"}) }
	},
	"source-deleted": func(w *operatedBridge) func() {
		w.mayLose = true
		w.do(w.source, &command.QueueDelete{Name: "out"})
		return w.createSource
	},
	"source-paused": func(w *operatedBridge) func() {
		w.do(w.source, &command.QueuePause{Name: "out", Paused: true})
		return func() { w.do(w.source, &command.QueuePause{Name: "out"}) }
	},
	"source-exclusive": func(w *operatedBridge) func() {
		w.do(w.source, &command.PolicyPut{
			Pattern: "out", Values: []command.PolicyValue{{Setting: command.Exclusive, Number: 1}},
		})
		rival := w.client(w.source, "rival")
		rival.s.Receive(client.Source{Address: "out", Prefetch: 1}) // it asks for no message
		rival.a.pump()
		w.pass(time.Second / 2)
		return rival.leave
	},
	"permission-revoked": func(w *operatedBridge) func() {
		w.grant("old", "elsewhere")
		return func() { w.grant("old", command.AnyWords) }
	},
	"user-deleted": func(w *operatedBridge) func() {
		w.unreachable = true
		w.do(w.away, &command.UserDelete{Name: "old"})
		return w.changeUser
	},
	"wrong-hosts": func(w *operatedBridge) func() {
		w.mayHalt, w.unreachable = true, true
		w.setHosts(address(1), wrongHost)
		return func() { w.setHosts(address(1)) }
	},
	"released":       func(w *operatedBridge) func() { w.release(); return nil },
	"restored-there": func(w *operatedBridge) func() { w.restore(w.away); return nil },
	"restored-here":  func(w *operatedBridge) func() { w.restore(w.home); return nil },
}

// bridgeCommands has all that an operator can do to a bridge.
var bridgeCommands = map[string]func(w *operatedBridge){
	"pause":           func(w *operatedBridge) { w.change(command.BridgePause) },
	"resume":          func(w *operatedBridge) { w.change(command.BridgeResume) },
	"reset":           (*operatedBridge).reset,
	"rm":              func(w *operatedBridge) { w.remove(command.BridgeRemove) },
	"rm-force":        func(w *operatedBridge) { w.remove(command.BridgeDelete) },
	"release":         (*operatedBridge).release,
	"set-user":        (*operatedBridge).changeUser,
	"set-hosts":       func(w *operatedBridge) { w.setHosts(address(2), address(1)) },
	"set-until-empty": func(w *operatedBridge) { w.config.UntilEmpty = true; w.set() },
	"add": func(w *operatedBridge) {
		w.leaveNothing()
		w.do(w.home, &command.BridgePut{Bridge: w.config, OnlyNew: true})
		w.claimName = w.info().ClaimName
	},
}

// bridgeHistories has the commands before and after the trouble begins. Together they lead to every state.
var bridgeHistories = [][2]string{
	{}, {"pause", ""}, {"set-until-empty", ""}, {"", "pause"}, {"", "rm"}, {"pause", "rm"},
}

func newOperatedBridge(seed uint64, direction string, topic bool) *operatedBridge {
	home := newSimulation(Config{Seed: seed, Nodes: 1, MaxSteps: 100_000})
	home.knobs = knobs{
		clientDelay: [2]time.Duration{time.Millisecond, 5 * time.Millisecond}, idle: 5 * time.Second,
		restart: [2]time.Duration{time.Second, time.Second},
	}
	home.healed = true
	w := &operatedBridge{home: home, away: &simulation{kernel: home.kernel}, third: &simulation{kernel: home.kernel}}
	w.bridgeWorld = &bridgeWorld{
		kernel: home.kernel, sites: [2]*simulation{home, w.away}, source: home, target: home, topic: topic,
	}
	home.bootstrap()
	for i, site := range []*simulation{w.away, w.third} {
		site.addParts()
		site.cluster.number = byte(i + 1)
		site.bootstrap()
		for _, user := range []string{"old", "new"} {
			w.do(site, &command.UserPut{Rule: command.UserNew, Name: user})
			w.grantAt(site, user, command.AnyWords)
		}
	}
	w.config = command.Bridge{
		Name: "b", User: "old", From: command.BridgeEnd{Address: "out", Topic: topic}, To: command.BridgeEnd{Address: "in"},
	}
	switch direction {
	case "push":
		w.target, w.config.To.Hosts = w.away, []string{address(1)}
	case "pull":
		w.source, w.config.From.Hosts = w.away, []string{address(1)}
	}
	w.createSource()
	w.do(w.target, &command.QueueCreate{Name: "in"})
	w.do(w.third, &command.QueueCreate{Name: "in"})
	w.do(w.third, &command.QueueCreate{Name: "out", Routing: w.routing()})
	host := &bridgeHost{
		home: home.workload, away: w.away.workload, third: w.third.workload, n: home.cluster.nodes[0], highest: new(uint64),
	}
	host.poll()
	w.do(home, &command.BridgePut{Bridge: w.config})
	w.await("the bridge runs", w.is(command.BridgeRunning))
	w.claimName = w.info().ClaimName
	return w
}

func (w *operatedBridge) routing() command.Routing {
	return map[bool]command.Routing{false: command.Anycast, true: command.Multicast}[w.topic]
}

func (w *operatedBridge) createSource() {
	w.do(w.source, &command.QueueCreate{Name: "out", Routing: w.routing()})
}

func (w *operatedBridge) pass(d time.Duration) { w.home.cluster.runUntil(w.now+d, nil) }

func (w *operatedBridge) do(site *simulation, cmd command.Command) {
	w.order(site, cmd)
	w.await("a command is answered", w.answered)
}

func (w *operatedBridge) grant(user, pattern string) { w.grantAt(w.away, user, pattern) }

func (w *operatedBridge) grantAt(site *simulation, user, pattern string) {
	put := &command.AccessPut{Subject: command.Subject{Name: user}}
	info, _ := site.cluster.machine().Access(put.Subject)
	put.Revision = info.Revision
	put.Access.Grants = []command.Grant{{Pattern: pattern, Perms: command.PermSend | command.PermConsume}}
	w.do(site, put)
}

func (w *operatedBridge) set() {
	if w.info().State != command.BridgeRemoved {
		w.do(w.home, &command.BridgePut{Bridge: w.config})
	}
}

func (w *operatedBridge) changeUser() {
	if w.info().FixedUser {
		w.fail("K10", "the bridge cannot change its user")
	}
	w.config.User = "new"
	w.set()
}

func (w *operatedBridge) setHosts(hosts ...string) {
	for _, end := range []*command.BridgeEnd{&w.config.From, &w.config.To} {
		if !end.Local() {
			end.Hosts = hosts
		}
	}
	w.set()
}

func (w *operatedBridge) reset() {
	if w.info().State == command.BridgeHalted {
		w.mayRepeat, w.restoredHere = true, false
	}
	w.change(command.BridgeReset)
}

func (w *operatedBridge) remove(action command.BridgeAction) {
	w.mayLose = w.mayLose || w.topic
	if action == command.BridgeDelete || w.restoredHere {
		w.mayRepeat = true
		w.mayLeaveEnd = w.mayLeaveEnd || w.info().RemoteEnd // the command line then names the end
	}
	w.change(action)
}

func (w *operatedBridge) release() {
	w.mayHalt, w.mayRepeat = true, true
	w.mayLose = w.mayLose || w.topic
	w.do(w.away, &command.BridgeChange{Name: w.claimName, Action: command.BridgeRelease})
}

func (w *operatedBridge) restore(site *simulation) {
	w.mayHalt, w.mayRepeat = true, true
	w.restoredHere = site == w.home
	n := site.cluster.nodes[0]
	site.cluster.runUntil(w.now+time.Second, func() bool { return len(n.durable.entries) == len(site.cluster.committed) })
	n.crash(false)
	(&stage{simulation: site}).forceRecovery(n)
	site.cluster.number += 10 // a restored cluster has a new ID
	n.start()
	w.await("the node is back", func() bool { return n.epoch != 0 })
}

// produce sends three messages, if the source exists.
func (w *operatedBridge) produce() {
	if _, ok := w.source.cluster.machine().Queue("out"); !ok || w.source.cluster.cutOff[1] {
		return
	}
	g := w.client(w.source, fmt.Sprint("producer", w.messages))
	sender := g.s.NewSender("out", "")
	var last *client.Send
	for range 3 {
		last = sender.Send(msgcodec.AppendData(nil, fmt.Append(nil, w.messages)))
		w.messages++
	}
	g.a.pump()
	w.await("the messages are sent", func() bool { return last.Done() && last.Err() == nil })
	g.leave()
	w.pass(time.Second / 5)
}

func (w *operatedBridge) sockets(site *simulation, prefix string) []*socket {
	return slices.DeleteFunc(slices.Clone(site.cluster.liveSockets()), func(s *socket) bool {
		return !strings.HasPrefix(s.name, prefix)
	})
}

// backlog returns how many messages the source has for the bridge, and how many of them are reserved.
func (w *operatedBridge) backlog() (depth, held uint64) {
	m := w.source.cluster.machine()
	if q, _ := m.Queue("out"); !w.topic {
		return q.Depth, q.InFlight
	}
	for _, s := range m.Subscriptions(0) {
		if s.Durable {
			depth += s.Depth
			held += s.InFlight
		}
	}
	return depth, held
}

// moved reports whether a reset has made the third cluster the bridge's peer, as its operator asked.
func (w *operatedBridge) moved() bool {
	return w.info().Peer.Cluster == [16]byte{1, w.third.cluster.number}
}

// checkState lets the bridge come to rest, and checks that its state tells the truth.
func (w *operatedBridge) checkState() {
	was := w.info().State
	w.pass(9 * time.Second)
	info := w.info()
	depth, held := w.backlog()
	wrong := false
	switch info.State {
	case command.BridgeRunning:
		wrong = depth > 0 && !w.moved()
	case command.BridgeDone:
		wrong = held > 0 || depth > 0 && was != command.BridgeDone
	case command.BridgePaused:
		wrong = held > 0
	case command.BridgeHalted:
		wrong = !w.mayHalt
	case command.BridgeConnecting, command.BridgePausing, command.BridgeRemoving:
		wrong = !w.unreachable || info.Error == ""
	case command.BridgeBlocked:
		wrong = info.Error == ""
	case command.BridgeRemoved:
		w.leaveNothing()
	}
	if wrong {
		w.fail("K10", "the bridge is %s (%s), with %d messages, of which %d are held", info.State, info.Error, depth, held)
	}
}

// leaveNothing checks that a removed bridge has left only what its operator was told to release.
func (w *operatedBridge) leaveNothing() {
	if w.info().State != command.BridgeRemoved {
		return
	}
	w.restoredHere = false
	if w.mayLeaveEnd {
		w.release()
		w.mayLeaveEnd = false
	}
	for i, site := range []*simulation{w.home, w.away, w.third} {
		m := site.cluster.machine()
		left := len(m.BridgeClaims())
		for _, s := range m.Subscriptions(0) {
			if s.Durable {
				left++
			}
		}
		if _, held := w.backlog(); left > 0 || held > 0 {
			w.fail("K2", "the removed bridge holds %d messages, and has %d ends or subscriptions at site %d", held, left, i)
		}
	}
}

// finish lets the bridge move the rest, removes it, and counts the messages.
func (w *operatedBridge) finish() {
	w.unreachable = false
	w.config.UntilEmpty = false
	w.set()
	w.change(command.BridgeResume)
	w.checkState()
	w.reset()
	w.await("the source is emptied", func() bool {
		depth, _ := w.backlog()
		return w.is(command.BridgeRemoved)() || depth == 0 && w.is(command.BridgeRunning)()
	})
	w.change(command.BridgeRemove)
	w.await("the bridge is removed", w.is(command.BridgeRemoved))
	w.leaveNothing()
	got := slices.Concat(w.contents(w.target, "in"), w.contents(w.source, "out"))
	distinct := slices.Compact(slices.Sorted(slices.Values(got)))
	if len(distinct) < w.messages && !w.mayLose || !slices.Equal(got, distinct) && !w.mayRepeat {
		w.fail("K2", "of %d messages, the target and then the source have %v", w.messages, got)
	}
}

// operate gives a command while the ends are in trouble, and returns the state in which that found the bridge.
func (w *operatedBridge) operate(history [2]string, trouble, verb string) command.BridgeState {
	step := func(verb string) {
		if verb != "" {
			bridgeCommands[verb](w)
			w.checkState()
		}
	}
	w.produce()
	step(history[0])
	for _, s := range w.sockets(w.target, "bridge-target") {
		s.down.jammed = true // so the next messages cross, and the bridge does not learn of it
	}
	w.produce()
	repair := bridgeTroubles[trouble](w)
	w.await("the trouble begins", w.answered)
	w.produce()
	if trouble != "healthy" { // otherwise the command meets the messages in flight
		for _, s := range slices.Concat(w.sockets(w.home, "bridge-"), w.sockets(w.away, "bridge-")) {
			s.cut()
		}
		w.checkState()
	}
	step(history[1])
	found := w.info().State
	if trouble == "healthy" {
		w.after(time.Second, func() {
			for _, s := range w.sockets(w.target, "bridge-target") {
				s.cut()
			}
		})
	}
	step(verb)
	if w.moved() { // the halt's error has told the operator to release the old end
		w.mayLose, w.mayLeaveEnd = true, true
		step("rm")
	}
	if repair != nil {
		repair()
	}
	w.finish()
	return found
}

func TestEveryBridgeCommandInEveryState(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	troubles, verbs := slices.Sorted(maps.Keys(bridgeTroubles)), slices.Sorted(maps.Keys(bridgeCommands))
	directions := []string{"push", "pull", "local"}
	seen := map[command.BridgeState]int{}
	try := func(i int) {
		rest := i
		pick := func(n int) int {
			digit := rest % n
			rest /= n
			return digit
		}
		verb, trouble := verbs[pick(len(verbs))], troubles[pick(len(troubles))]
		history, direction := bridgeHistories[pick(len(bridgeHistories))], directions[pick(len(directions))]
		w := newOperatedBridge(*bridgeSeed+uint64(i), direction, pick(2) == 1)
		seen[w.operate(history, trouble, verb)]++
		if len(w.violations) > 0 {
			t.Errorf("%s from a %s: %q, %s, %q, %s: %s", direction, w.routing(), history[0], trouble, history[1], verb,
				w.violations[0])
		}
	}
	combinations := 2 * len(directions) * len(bridgeHistories) * len(troubles) * len(verbs)
	for i := 0; i < combinations; i += *bridgeStride {
		try(i)
	}
	missesAState := func() bool { return len(seen) <= int(command.BridgeRemoved) }
	for i := coveringStride; i < combinations && missesAState(); i += coveringStride {
		try(i)
	}
	t.Log(seen)
	if missesAState() {
		t.Errorf("the commands have met only the states %v", seen)
	}
}

// An earlier release has stored selectors that are refused today.
func TestBridgeWhoseSelectorIsRefusedCanBeRemoved(t *testing.T) {
	t.Parallel()
	for _, direction := range []string{"push", "pull", "local"} {
		for _, topic := range []bool{false, true} {
			w := newOperatedBridge(1, direction, topic)
			w.change(command.BridgeRemove)
			w.await("the first bridge is removed", w.is(command.BridgeRemoved))
			w.config.Selector = "color = \u2018red\u2019"
			bridgeCommands["add"](w)
			w.await("the selector is refused", w.is(command.BridgeBlocked))
			w.change(command.BridgeRemove)
			w.await("the bridge is removed", w.is(command.BridgeRemoved))
			w.leaveNothing()
			if len(w.violations) > 0 {
				t.Errorf("%s from a %s: %s", direction, w.routing(), w.violations[0])
			}
		}
	}
}
