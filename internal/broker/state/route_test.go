package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func moving(from, to string) command.Route {
	return command.Route{Name: from + "-" + to, From: from, To: to}
}

func copying(from, to string) command.Route {
	r := moving(from, to)
	r.Copy = true
	return r
}

func where(selector string, r command.Route) command.Route {
	r.Selector = selector
	return r
}

func (b *testBroker) route(routes ...command.Route) {
	b.Helper()
	for _, r := range routes {
		put := &command.RoutePut{Route: r}
		if r.Selector != "" {
			put.Filter = parsed(b, r.Selector)
		}
		b.do(1, put)
		b.wantRefusal("")
	}
}

// withRoutes returns a connection to a broker with the queues a to d.
func withRoutes(t *testing.T, routes ...command.Route) *peer {
	b := newBroker(t)
	b.queues("a", "b", "c", "d")
	b.route(routes...)
	return b.connect(1, "p")
}

// wantDepths checks the depths of the queues a to d, which want gives as one digit each.
func (b *testBroker) wantDepths(want string) {
	b.Helper()
	got := ""
	for _, name := range []string{"a", "b", "c", "d"} {
		q, _ := b.m.Queue(name)
		got += fmt.Sprint(q.Depth)
	}
	if got != want {
		b.Fatalf("the depths are %s, want %s", got, want)
	}
}

var waysToSend = map[string]func(p *peer, message string){
	"send":    func(p *peer, message string) { p.trySend("a", message) },
	"publish": func(p *peer, message string) { p.do(1, &command.Publish{Address: "a", Message: []byte(message)}) },
	"commit":  func(p *peer, message string) { p.commit(command.Commit{Sends: []command.TxSend{send("a", message)}}) },
	"prepare": func(p *peer, message string) {
		xid := fmt.Sprint(p.index)
		if p.prepare(xid, command.Commit{Sends: []command.TxSend{send("a", message)}}).Outcome == command.TxPrepared {
			p.branch(command.BranchCommit, xid)
		}
	},
}

func TestRoutesDecideWhereASendArrives(t *testing.T) {
	for want, routes := range map[string][]command.Route{
		"1100": {copying("a", "b"), where("k = 2", copying("a", "c")), where("k = 2", moving("a", "d"))},
		"0110": {moving("a", "b"), where("k = 1", moving("a", "c")), copying("a", "d")},
		"1011": {copying("a", "b"), moving("b", "c"), copying("c", "d")},
		"1102": {copying("a", "b"), copying("a", "c"), copying("b", "d"), moving("c", "d")},
	} {
		for way, sendTo := range waysToSend {
			t.Run(want+" "+way, func(t *testing.T) {
				p := withRoutes(t, routes...)
				sendTo(p, withProperty("k", int64(1)))
				p.wantDepths(want)
				for _, name := range []string{"a", "b", "c", "d"} {
					if q, _ := p.m.Queue(name); q.Depth > 0 {
						p.wantBodies(1)
					}
					p.do(1, &command.QueuePurge{Name: name})
				}
				p.wantBodies(0)
			})
		}
	}
}

func TestFullTargetRefusesTheWholeSend(t *testing.T) {
	for way, sendTo := range waysToSend {
		t.Run(way, func(t *testing.T) {
			p := withRoutes(t, where("k = 1", copying("a", "b")), copying("b", "c"), moving("c", "d"), copying("b", "d"))
			p.policy("d", number(command.MaxMessages, 3), number(command.WhenFull, command.FullRefuse))
			sendTo(p, withProperty("k", int64(1)))
			sendTo(p, withProperty("k", int64(1)))
			p.wantRefusal(`"d" is full`)
			sendTo(p, withProperty("k", int64(2)))
			p.wantDepths("2102")
		})
	}
}

func TestTargetThatHoldsStopsTheSendersOfTheSource(t *testing.T) {
	p := withRoutes(t, moving("a", "b"), copying("b", "c"))
	p.policy("c", number(command.MaxMessages, 1), number(command.WhenFull, command.FullHold))
	opened := p.sender(&command.SenderOpen{Link: 1, Name: "s", Address: "a"})
	p.send("a", note("m"))
	if opened.Window.Messages != 1 || !slices.Contains(p.m.Throttled(), opened.Incarnation) {
		t.Fatalf("window %+v, throttled %v", opened.Window, p.m.Throttled())
	}
	before := p.m.ThrottleGeneration()
	p.do(1, &command.RouteDelete{Name: "b-c"})
	windows := p.one(command.EffectPolicies).Detail.(*command.Policies).Windows
	if window, told := windows[opened.Incarnation]; !told || window.Messages != 0 || len(p.m.Throttled()) != 1 ||
		p.m.ThrottleGeneration() == before {
		t.Fatalf("without the route: windows %v, throttled %v", windows, p.m.Throttled())
	}
}

func TestFullClusterJudgesASourceByItsTargets(t *testing.T) {
	p := withRoutes(t, moving("a", "b"), moving("c", "d"))
	p.receiver(1, "b", 1)
	p.receiver(2, "c", 1)
	p.disks(command.CapacityFull, command.CapacityFull, command.CapacityFull)
	if short := p.m.Shortage(); short.RoomAt("a") != command.CapacityOK || short.RoomAt("c") != command.CapacityFull {
		t.Fatalf("%+v", short)
	}
	p.trySend("a", note("m"))
	p.trySend("c", note("m"))
	p.wantDepths("0100")
}

func TestReservationOfAPreparedSendFollowsTheRoutes(t *testing.T) {
	p := withRoutes(t, moving("a", "b"))
	p.policy("#", number(command.MaxMessages, 1), number(command.WhenFull, command.FullRefuse))
	p.prepare("x", creating("a"))
	p.trySend("b", note("m"))
	p.wantRefusal("is full")
	p.route(command.Route{Name: "a-b", From: "a", To: "c"})
	p.send("b", note("m"))
	p.trySend("c", note("m"))
	p.wantRefusal("is full")
	p.branch(command.BranchCommit, "x")
	p.wantDepths("0110")
}

func TestCopiesCountAgainstTheSendersQuota(t *testing.T) {
	p := withQuotas(t, command.Quotas{StoredBytes: 3 * uint64(len(note("m")))})
	p.queues("a", "b")
	p.route(copying("a", "b"))
	p.prepare("x", creating("a"))
	p.trySend("a", note("m"))
	p.wantRefusal("stored-bytes")
	p.branch(command.BranchCommit, "x")
	p.commit(creating("a"))
	p.wantRefusal("stored-bytes")
}

func TestCopiesCountAsOperations(t *testing.T) {
	p := withRoutes(t, copying("a", "b"), copying("a", "c"), copying("a", "d"))
	sends := slices.Repeat([]command.TxSend{send("a", "m")}, command.MaxTxOperations/4+1)
	wantOutcome(t, p.commit(command.Commit{Sends: sends}), command.TxRolledBack, command.ReasonTooLarge)
}

func TestDuplicateIDIsCheckedWhereTheMessageIsSent(t *testing.T) {
	p := withRoutes(t, moving("a", "b"), copying("b", "c"), moving("d", "c"))
	p.sendOnce("a", "x", "x")
	p.sendOnce("d", "x")
	p.wantDepths("0120")
	p.receiver(1, "b", 0)
	p.passOn(1, "a") // the moved message returns
	p.wantDepths("0130")
	p.receiver(2, "c", 0)
	p.passOn(2, "a") // its copy is a duplicate
	p.wantDepths("0120")
}

func TestRouteSeesAndStampsTheTrueSender(t *testing.T) {
	p := connectSender(t, "q")
	p.route(where("JMSXUserID = 'alice'", copying("from", "q")))
	p.send("from", forged())
	p.wantSender("alice")
}

func TestRoutedMessageNamesItsSourceUntilItDies(t *testing.T) {
	p := withRoutes(t, moving("a", "b"), moving("c", "d"))
	p.policy("b", text(command.DeadLetterAddress, "c"))
	p.send("a", note("m"))
	for i, step := range [][3]string{{"b", "a", ""}, {"c", "b", "b"}} {
		link := uint32(i + 1)
		p.receiver(link, step[0], 1)
		e := p.one(command.EffectDeliver)
		address := msgcodec.Encoded(e.Overlay).Lookup(forward.OriginalAddress).Name()
		queue := msgcodec.Encoded(e.Overlay).Lookup(forward.OriginalQueue).Name()
		if string(address) != step[1] || string(queue) != step[2] || p.body(e) != note("m") {
			t.Fatalf("in %s: %q with %q", step[0], p.body(e), e.Overlay)
		}
		p.settle(link, command.Rejected, e.Ref)
	}
}

func localBridge(from, to string) *command.BridgePut {
	return &command.BridgePut{Bridge: command.Bridge{
		Name: from, From: command.BridgeEnd{Address: from}, To: command.BridgeEnd{Address: to},
	}}
}

func TestWhatWouldBreakARouteIsRefused(t *testing.T) {
	p := withRoutes(t, moving("a", "b"), copying("b", "c"))
	p.do(1, localBridge("c", "d"))
	put := func(from, to string) command.Command {
		return &command.RoutePut{Route: command.Route{Name: "new", From: from, To: to}}
	}
	for want, c := range map[string]command.Command{
		"a -> a":                put("a", "a"),
		"c -> a -> b -> c":      put("c", "a"),
		"d -> b -> c -> d":      put("d", "b"),
		"a -> b -> c -> d -> a": localBridge("d", "a"),
		`no queue or topic "e"`: put("a", "e"),
		`"t.#" can't be`:        put("t.#", "a"),
		"a temporary address":   put("a", p.temporarySender(1)),
		"dead letters pass no":  put("DLQ.a", "b"),
		"cannot read":           &command.RoutePut{Route: moving("a", "c"), Filter: []byte{255}},
		"route a-b exists":      &command.RoutePut{Route: moving("a", "b"), OnlyNew: true},
		`route a-b uses "a"`:    &command.QueueDelete{Name: "a"},
	} {
		p.do(1, c)
		p.wantRefusal(want)
	}
	p.ask(&command.AddressDelete{Address: "c"}, command.CondLocked)
}

func TestFanOutCountsEveryPath(t *testing.T) {
	p := withRoutes(t)
	for i := range 10 {
		p.route(command.Route{Name: fmt.Sprint("first", i), From: "a", To: "b"})
	}
	for i := range 9 {
		p.route(command.Route{Name: fmt.Sprint("second", i), From: "b", To: "c"})
	}
	p.do(1, &command.RoutePut{Route: moving("a", "d")})
	p.wantRefusal("more than 100 routes")
}

func TestRoutesDoNotMultiplyHugeProperties(t *testing.T) {
	p := withRoutes(t)
	p.noTwin = true
	for i := range maxFanOut {
		p.route(command.Route{Name: fmt.Sprint(i), From: "a", To: "b"})
	}
	huge := withProperty("k", strings.Repeat("x", 1<<20))
	for _, sendTo := range waysToSend {
		sendTo(p, huge)
	}
	p.send("a", note("m"))
	p.wantDepth("b", maxFanOut, 0)
}

func TestStoredCycleOfRoutesIsCorruption(t *testing.T) {
	p := withRoutes(t, moving("a", "b"))
	back := moving("b", "a")
	p.disk.Put(append(keys.Append(nil, testGroup, keys.Route), back.Name...), command.AppendRoute(nil, &back))
	if _, err := Load(testGroup, p.disk.records(testGroup)); !errors.Is(err, ErrState) {
		t.Fatal(err)
	}
}

func TestEndsOfARouteAreNotDeletedAutomatically(t *testing.T) { routeScenario(newBroker(t)) }

func routeScenario(b *testBroker) {
	p := b.connect(1, "p")
	p.do(1, &command.QueueCreate{Conn: p.id, Name: "a", Disposal: command.Disposal{UnusedMillis: 10}})
	p.policy("b", number(command.AutoDelete, 1))
	p.createAndSend("b", note("m"))
	p.route(copying("a", "b"), moving("a", "b"))
	p.do(1, &command.QueuePurge{Name: "b"})
	p.tick(100)
	p.send("a", note("m"))
	p.wantDepths("0100")
	p.do(1, &command.QueuePurge{Name: "b"})
	p.do(1, &command.RouteDelete{Name: "a-b"}, &command.RoutePut{Route: copying("a", "b")})
	p.do(1, &command.RouteDelete{Name: "a-b"})
	p.wantNoQueue("b")
	p.wantNoKeys(keys.Route)
}

func TestRouteIsSuspendedWhileItsOwnerLacksAPermission(t *testing.T) {
	p := withQuotas(t, command.Quotas{})
	p.queues("a", "b")
	team := command.Subject{Role: true, Name: "team"}
	member := grantTo(command.Subject{Name: "bob"}, "b", command.PermSend)
	member.Access.Roles = []string{team.Name}
	p.do(1, grantTo(team, "a", command.RouteSourcePerms), member)
	for _, step := range []struct {
		change command.Command
		depths string
	}{
		{&command.RoutePut{Route: command.Route{Name: "r", From: "a", To: "b", Owner: "bob"}, By: "bob"}, "0100"},
		{&command.RouteDelete{Name: "r", By: "alice"}, "0200"},
		{grantTo(team, "a", command.PermManage), "1200"},
		{grantTo(team, "a", command.RouteSourcePerms), "1300"},
		{&command.UserDelete{Name: "bob"}, "2300"},
	} {
		p.do(1, step.change)
		p.send("a", note("m"))
		p.wantDepths(step.depths)
	}
}

func TestRouteSeesTheOriginThatTheRouteBeforeItHasSet(t *testing.T) { originScenario(newBroker(t)) }

func originScenario(b *testBroker) {
	const origin = `"m.` + forward.OriginalAddress + `"`
	b.queues("a", "b", "c", "d")
	b.route(moving("a", "b"), where(origin+" = 'a'", moving("b", "c")), where(origin+" IS NULL", moving("a", "d")))
	p := b.connect(1, "p")
	p.send("a", note("m"))
	p.wantDepths("0011")
	p.send("b", note("m"))
	p.wantDepths("0111")
}

func TestFullTargetHoldsOnlyTheSendersThatReachIt(t *testing.T) {
	overfillScenario(newBrokerAt(t, command.Level6))
	overfillScenario(newBroker(t))
}

func TestTargetRefusesSendersThatEvadeItsHold(t *testing.T) {
	testkit.LongOnly(t)
	b := newBroker(t)
	overfillScenario(b)
	p, routed := b.connect(1, "flood"), withProperty("k", int64(1))
	for range 10 {
		p.send("a", routed)
		p.commit(command.Commit{Sends: slices.Repeat([]command.TxSend{send("a", routed)}, floodMessages/10)})
	}
	p.trySend("a", routed)
	p.wantRefusal(`"b" is full`)
}

func overfillScenario(b *testBroker) {
	b.queues("a", "b")
	b.route(where("k = 1", moving("a", "b")))
	b.policy("b", number(command.MaxMessages, 1), number(command.WhenFull, command.FullHold))
	p := b.connect(1, "p")
	routed, staying := withProperty("k", int64(1)), withProperty("k", int64(2))
	for i, message := range []string{routed, staying, routed} {
		p.send("a", message)
		_, told := p.one(command.EffectSent).Detail.([]command.Overfill)
		if told != (i == 2) || b.m.ThrottledNames()["a"] {
			b.Fatalf("send %d: told to wait: %v; held: %v", i, told, b.m.ThrottledNames())
		}
	}
	p.commit(command.Commit{Sends: slices.Repeat([]command.TxSend{send("a", routed)}, overfillMessages-1)})
	p.send("a", routed)
	p.trySend("a", routed)
	if !b.m.cluster.has(command.OverfullTargetsHold) {
		p.wantRefusal(`"b" is full`)
	} else if told, _ := p.one(command.EffectSent).Detail.([]command.Overfill); len(told) != 1 || !told[0].Holds {
		b.Fatalf("the sender is told %+v, want a hold", told)
	}
	p.send("a", staying)
}

func TestQualifiedSendTakesTheRoutesOfItsAddress(t *testing.T) {
	divertedQualifiedScenario(newBroker(t))
}

func divertedQualifiedScenario(b *testBroker) {
	b.queues("job", "a", "b", "c", "d")
	b.do(1, &command.QueueCreate{Name: "hub", Routing: command.Multicast})
	b.route(moving("job", "hub"), copying("hub", "a"), copying("hub", "b"), where("k = 1", moving("hub", "c")))
	p := b.connect(1, "p")
	p.send("job::a", note("m"))
	p.wantDepths("1100")
	p.commit(command.Commit{Sends: []command.TxSend{send("job::a", withProperty("k", int64(1)))}})
	p.wantDepths("1110")
	p.send("job::d", note("m")) // the routes would not take it to the queue that it names
	p.wantDepths("1111")

	b.policy("c", text(command.QueueOf, "job"))
	p.send("job::c", note("m")) // the selector of a bound queue applies
	p.wantDepths("2211")
	p.send("hub::a", note("m"))
	b.policy("a", text(command.QueueOf, "hub"))
	p.trySend("hub::a", note("m"))
	p.wantRefusal("would skip a route")
	open := &command.SenderOpen{Conn: p.id, Link: 9, Address: "hub::a"}
	p.wantRefused(open, command.EffectSenderOpened, command.CondNotAllowed)
	p.wantDepths("3211")
}

func TestResendToATopicWithoutOwnSubscriptionsIsStoredOnce(t *testing.T) {
	routedResendScenario(newBroker(t))
}

func routedResendScenario(b *testBroker) {
	b.queues("q")
	topics := []string{"routed", "wild.card"}
	for _, topic := range topics {
		b.do(1, &command.QueueCreate{Name: topic, Routing: command.Multicast})
	}
	b.route(moving("routed", "q"))
	b.connect(1, "reader").subscribed(1, "wild.#", "all", nil)
	for range 2 {
		j := b.attachJMS(1, "jms", "")
		for _, topic := range topics {
			message := identified(topic, section(0x77, text8("body")...))
			b.do(1, &command.Send{Conn: j.id, Link: j.link, Request: j.next(), Address: topic, Message: message})
		}
		j.end(command.EndReset)
	}
	b.wantBodies(2)
	b.wantResent(2)
}

func TestRouteReplacesOnlyOneThatItsAuthorMayRemove(t *testing.T) {
	b := newBroker(t)
	b.queues("a", "b", "c", "d")
	b.route(copying("a", "b"))
	b.giveAccess("alice", command.AllPerms)
	renamed := command.Route{Name: "new", From: "a", To: "b", Copy: true, Owner: "alice"}
	b.do(1, &command.RoutePut{Route: renamed, Replaces: "a-b", By: "alice"})
	b.wantRefusal("belongs to the cluster")
	for _, old := range []string{"a-b", "a-b", "new"} {
		b.do(1, &command.RoutePut{Route: renamed, Replaces: old})
		b.wantRefusal("")
	}
	b.connect(1, "p").send("a", "m")
	b.wantDepths("1100")
}
