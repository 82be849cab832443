package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

var (
	retryForHour = number(command.RetryFor, hour)
	release      = command.Disposition{Outcome: command.Released}
)

// failAll lets link 1 fail the next messages, and waits until their retries are due.
func (p *peer) failAll(messages int) {
	p.Helper()
	for range messages {
		p.settleNext(1, failedAttempt)
	}
	p.tick(2000)
}

// wantNext lets link 1 take one message at a time, and accept each at once.
func (p *peer) wantNext(texts ...string) {
	p.Helper()
	for _, text := range texts {
		p.allow(1, 1)
		p.wantDispatched("1:" + text)
		p.finish(text, acceptance)
	}
}

// withAndWithoutSelector runs a test for three kinds of link 1 on the queue q. Both selectors match every message.
func withAndWithoutSelector(t *testing.T, name string, test func(*testing.T, *command.LinkOpen)) {
	for _, text := range []string{"", "JMSPriority < 10", "JMSPriority IN (1, 4, 9)"} {
		t.Run(name+" "+text, func(t *testing.T) {
			open := &command.LinkOpen{Link: 1, Address: "q", Create: true}
			if text != "" {
				open.Filter = parsed(t, text)
			}
			test(t, open)
		})
	}
}

func TestFirstAttemptsPassDueRetriesOnlyUnderTheSettingsThatPromiseIt(t *testing.T) {
	delay := number(command.RedeliveryDelay, 1000)
	shared, inOrder := []string{"r1", "a", "b", "c", "r2", "d"}, []string{"r1", "r2", "a", "b", "c", "d"}
	for name, tt := range map[string]struct {
		level  uint32
		policy []command.PolicyValue
		want   []string
	}{
		"retry-for":     {command.Level, []command.PolicyValue{retryForHour}, shared},
		"serial groups": {command.Level, []command.PolicyValue{delay, serialGroups}, shared},
		"a delay alone": {command.Level, []command.PolicyValue{delay}, shared},
		"both settings": {command.Level, []command.PolicyValue{tenFailures, delay}, inOrder},
		"a delay, once": {command.Level11, []command.PolicyValue{delay}, inOrder},
		"exclusive":     {command.Level11, []command.PolicyValue{delay, exclusively, serialGroups}, inOrder},
		"level 9":       {command.Level9, []command.PolicyValue{retryForHour}, inOrder},
	} {
		withAndWithoutSelector(t, name, func(t *testing.T, open *command.LinkOpen) {
			p := newBrokerAt(t, tt.level).connect(1, "p")
			p.policy("q", tt.policy...)
			p.attach(open, 0)
			p.post("q", "/r1", "/r2", "/a", "/b", "/c", "/d")
			p.failAll(2)
			p.wantNext(tt.want...)
		})
	}
}

func TestRetriesOfSeveralHandlersTakeTurnsUnderEverySchedule(t *testing.T) {
	for name, policy := range map[string][]command.PolicyValue{
		"no pause yet":  nil,
		"both settings": {tenFailures, number(command.RedeliveryDelay, 1000)},
	} {
		withAndWithoutSelector(t, name, func(t *testing.T, open *command.LinkOpen) {
			p := newBroker(t).connect(1, "p")
			p.policy("q", policy...)
			p.attach(open, 0)
			p.declare(1, command.SeveralHandlers, 2)
			p.post("q", "/r1", "/r2", "/a", "/b", "/c", "/d")
			p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: failedAttempt, Refs: p.refs()})
			p.tick(2000)
			p.wantNext("r1", "a", "b", "c", "r2", "d")
		})
	}
}

func TestGroupWaitsForItsOwnDueRetry(t *testing.T) {
	for name, groups := range map[string][]command.PolicyValue{"sticky": nil, "serial": {serialGroups}} {
		withAndWithoutSelector(t, name, func(t *testing.T, open *command.LinkOpen) {
			p := newBroker(t).connect(1, "p")
			p.policy("q", append(groups, retryForHour)...)
			p.attach(open, 0)
			p.post("q", "a/a1", "b/b1", "b/b2", "c/c1")
			p.failAll(2)
			p.wantNext("a1", "c1", "b1", "b2")
		})
	}
}

func TestMessageBehindARetryIsAFirstAttemptOnceThatHasSucceeded(t *testing.T) {
	for name, groups := range map[string][]command.PolicyValue{"sticky": nil, "serial": {serialGroups}} {
		withAndWithoutSelector(t, name, func(t *testing.T, open *command.LinkOpen) {
			p := newBroker(t).connect(1, "p")
			p.policy("q", append(groups, retryForHour)...)
			p.attach(open, 0)
			p.post("q", "/r1", "g/r2", "/r3", "g/behind", "/a", "/b", "/c", "/d")
			p.failAll(3)
			p.wantNext("r1", "a", "b", "c", "r2", "behind", "d", "r3")
		})
	}
}

func TestDueRetryYieldsToNoLowerPriority(t *testing.T) {
	for _, group := range []string{"", "g"} {
		withAndWithoutSelector(t, group, func(t *testing.T, open *command.LinkOpen) {
			p := newBroker(t).connect(1, "p")
			p.policy("q", serialGroups, retryForHour)
			p.attach(open, 0)
			p.post("q", "/r1", group+"/r2")
			p.failAll(2)
			p.send("q", string(withPriority([]byte("low"), 1)), string(withPriority([]byte("high"), 9)))
			p.wantNext("high", "r1", "r2", "low")
		})
	}
}

func TestSelectorGetsTheMessageBehindADueRetryThatItDoesNotMatch(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", serialGroups, retryForHour)
	p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Filter: parsed(t, "JMSXDeliveryCount = 1")}, 0)
	p.post("q", "g/r", "g/behind")
	p.failAll(1)
	p.wantNext("behind")
}

// Every entry is also applied to a reloaded state, which must find no record without its queue or its retry.
func TestGroupThatOnlyRemembersAPassedMessageEndsWithItsQueueOrRetry(t *testing.T) {
	for name, end := range map[string]command.Command{
		"purge": &command.QueuePurge{Name: "q"}, "delete": &command.QueueDelete{Name: "q"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newBroker(t).connect(1, "p")
			p.policy("q", serialGroups, retryForHour)
			p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Filter: parsed(t, "JMSPriority = 4")}, 0)
			p.post("q", "/r1", "g/r2", "g/behind", "/a")
			p.failAll(2)
			p.wantNext("r1", "a")
			s := p.m.clients.conns[p.id].links[1].sub
			if len(s.groups.passedOf(0)) != 1 {
				t.Fatalf("the passed messages are %v", s.groups.passed)
			}
			p.do(1, end)
			p.tick(1000)
			if s.groups != nil && len(s.groups.passed) > 0 {
				t.Errorf("%v are left", s.groups.passed)
			}
		})
	}
}

func TestConsumersWithAnotherSelectorEarnTheRetriesNoTurn(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", retryForHour)
	p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Filter: parsed(t, "JMSPriority = 4")}, 0)
	p.attach(&command.LinkOpen{Link: 2, Address: "q", Filter: parsed(t, "JMSPriority = 9")}, 10)
	p.post("q", "/r1", "/r2", "/a", "/b", "/c")
	p.failAll(2)
	p.wantNext("r1")
	for _, text := range []string{"x", "y", "z"} {
		p.send("q", string(withPriority([]byte(text), 9)))
		p.wantDispatched("2:" + text)
		p.finish(text, acceptance)
	}
	p.wantNext("a", "b", "c", "r2")
}

func TestRetryThatHangsHoldsUpNoOtherRetry(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", retryForHour)
	p.receiver(1, "q", 0)
	p.post("q", "/hangs", "/r", "/a", "/b", "/c", "/d")
	p.failAll(2)
	p.receiver(2, "q", 1)
	p.wantDispatched("2:hangs")
	p.tick(hour)
	p.wantNext("a", "b", "c", "r", "d")
}

func TestFirstAttemptDoesNotBounceBehindRetriesForEver(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", retryForHour)
	p.receiver(1, "q", 0)
	p.post("q", "/r", "/new")
	p.failAll(1)
	p.receiver(2, "q", 100)
	p.wantDispatched("2:r", "2:new")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true})
	p.receiver(3, "q", 100)
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 3, Closed: true})
	p.receiver(4, "q", 100)
	p.wantDispatched("4:r")
	p.wantNext("new")
}

func TestDueRetriesGoFirstOnceTheirGroupsFillMemory(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", serialGroups, retryForHour)
	p.receiver(1, "q", 0)
	p.post("q", "a/r1", "b/r2", "c/r3", "d/r4", "e/r5", "f/new")
	p.failAll(5)
	p.system(&command.NodeRoom{Node: 1, Memory: 6 * groupCost})
	p.wantNext("r1", "r2", "new", "r3")
}

func TestLinksOfASerialQueueTakeTurnsBelowLevel10(t *testing.T) {
	p := newBrokerAt(t, command.Level9).connect(1, "p")
	p.policy("q", serialGroups)
	p.receiver(1, "q", 100)
	p.post("q", "a/a", "b/b", "c/c", "d/d")
	p.receiver(2, "q", 100)
	p.post("q", "e/e", "f/f")
	p.wantDispatched("2:e", "1:f")
	p.finalize()
	p.post("q", "g/g", "h/h")
	p.wantDispatched("2:g", "2:h")
}

func TestLightestLinkWhoseSelectorMatchesGetsTheMessage(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", serialGroups)
	p.receiver(1, "q", 100)
	p.post("q", "a/a", "b/b")
	p.attach(&command.LinkOpen{Link: 2, Address: "q", Filter: parsed(t, "JMSPriority > 4")}, 100)
	p.attach(&command.LinkOpen{Link: 3, Address: "q", Filter: parsed(t, "JMSPriority < 5")}, 100)
	p.post("q", "c/c", "d/d", "e/e", "f/f")
	p.wantDispatched("3:c", "3:d", "1:e", "3:f")
}

func TestOperatorSeesAFailingMessageAndGivesUpWheneverItWaits(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", number(command.MaxFailures, 0), serialGroups)
		p.post("q", "a/a1", "a/a2")
		p.finish("a1", failedAttempt)
		again := p.refOf("a1")
		giveUp := func(wantInFlight bool) uint64 {
			listed := p.m.Retries("q").Describe(RetryPlace{}, 9, p.wall)
			if len(listed) != 1 || listed[0].InFlight != wantInFlight || listed[0].Due != 0 || !listed[0].HoldsGroup {
				p.Fatalf("listed %+v", listed)
			}
			p.do(1, &command.BackoffEnd{
				Request: 1, Address: "q", Subscription: listed[0].Subscription, DeadLetter: true,
				Positions: []uint64{listed[0].Position},
			})
			return p.accepted(command.EffectQueue).Number
		}
		if giveUp(true) != 0 {
			p.Fatal("a message in flight became a dead letter")
		}
		p.do(1, &command.QueuePause{Name: "q", Paused: true})
		p.settle(1, command.Released, again)
		if giveUp(false) != 1 {
			p.Fatal("the waiting message was skipped")
		}
		p.wantDepth("DLQ.q", 1, 0)
		p.do(1, &command.QueuePause{Name: "q"})
		p.wantDispatched("1:a2")
	})
}

func (b *testBroker) isLooping() bool {
	return slices.ContainsFunc(b.m.Problems(b.wall), func(p Problem) bool { return p.Kind == ProblemLooping })
}

func TestPrefetchBehindFailuresIsNoLoopButReleasingForEverIs(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", serialGroups, retryForHour)
	p.receiver(1, "q", 10_000)
	var messages []string
	for i := range 2 * loopingAttempts {
		messages = append(messages, fmt.Sprintf("%d/m%[1]d", i))
	}
	p.post("q", messages...)
	for range len(messages) - 1 {
		held := p.refs()
		p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: failedAttempt, Refs: held[:1]},
			&command.Settle{Conn: p.id, Link: 1, Disposition: release, Refs: held[1:]})
		if p.isLooping() {
			t.Fatalf("with %d messages left: %+v", len(held), p.m.Problems(p.wall))
		}
	}
	p.settle(1, command.Released, p.refs()...)
	if !p.isLooping() {
		t.Error("the handler has released the message, and it does not count as looping")
	}
}

// Every entry is also applied to a reloaded state, whose indexes are built differently.
func TestDueRetriesMixWithOtherFeatures(t *testing.T) { eachWorkerSeed(t, 4, playMixedRetries) }

func playMixedRetries(t *testing.T, seed uint64) (faults []string) {
	rng := rand.New(rand.NewPCG(seed, 1))
	p := newBroker(t).connect(1, "p")
	open := command.LinkOpen{Address: "q", Create: true}
	isShared := seed%6 != 3
	if seed%3 == 0 {
		open.Routing, open.Subscription = command.Multicast, command.Subscription{Name: "s", Shared: isShared, Durable: true}
	}
	var links []uint32
	attach := func() {
		open.Link++
		open.Filter = onlyIf(!open.Subscription.Durable && rng.IntN(2) == 0, parsed(t, "JMSPriority = 4"))
		p.attach(new(open), 0)
		links = append(links, open.Link)
	}
	setPolicy := func() {
		values := []command.PolicyValue{number(command.Exclusive, rng.Uint64N(5)/4), number(command.Groups, rng.Uint64N(2))}
		if rng.IntN(3) > 0 {
			values = append(values, retryForHour)
		}
		p.policy("q", values...)
	}
	setPolicy()
	attach()
	s := p.m.clients.conns[p.id].links[1].sub
	var held []command.Effect
	for range 120 {
		link := links[rng.IntN(len(links))]
		switch n := rng.IntN(100); {
		case n < 22:
			m := grouped([]string{"", "a", "b", "c", "d", "e"}[rng.IntN(6)], false, []byte("m"))
			if rng.IntN(4) == 0 {
				m = withTTL(m, uint8(4+rng.IntN(2)), uint32(rng.IntN(20_000)+1))
			}
			p.send("q", string(m))
		case n < 50:
			p.allow(link, 1)
		case n < 80 && len(held) > 0:
			e := held[rng.IntN(len(held))]
			held = slices.DeleteFunc(held, func(other command.Effect) bool { return other.Ref == e.Ref })
			refuse := command.Disposition{Outcome: command.Modified, UndeliverableHere: true}
			how := []command.Disposition{failedAttempt, failedAttempt, retryAfter(500), acceptance, release, refuse}
			p.do(1, &command.Settle{Conn: p.id, Link: e.Link, Disposition: how[rng.IntN(6)], Refs: []command.DeliveryRef{e.Ref}})
		case n < 92:
			p.wall += 1500
			p.uptime += 1500
			p.system(&command.Tick{})
		case n < 94:
			setPolicy()
		case n < 95:
			p.do(1, &command.QueuePurge{Name: "q"})
		case n < 97 && len(links) > 1:
			links = slices.DeleteFunc(links, func(other uint32) bool { return other == link })
			p.do(1, &command.LinkEnd{Conn: p.id, Link: link, Closed: true})
		case len(links) < 3 && isShared:
			attach()
		}
		for _, e := range p.kind(command.EffectDeliver) {
			held = append(held, e)
			if retry := p.m.overtakenRetry(s, e); retry != 0 {
				faults = append(faults, fmt.Sprintf("message %x has passed the due retry %x of its group", e.Ref.Message, retry))
			}
		}
	}
	p.do(1, &command.QueueDelete{Name: "q"})
	p.tick(1000)
	return faults
}

// overtakenRetry returns a due retry that belongs before a delivery in its group, or 0.
func (m *Machine) overtakenRetry(s *subscription, e command.Effect) uint64 {
	mi := m.pager.find(s.address, e.Ref.Message)
	d := m.deliveries.records.At(m.deliveries.of(s, mi))
	if s.retries == nil || d.flags&deliveryGrouped == 0 {
		return 0
	}
	for seq := range s.retries.due.All() {
		if f := m.links.bySlot[d.link].filter; f != nil && !m.store.matches(f.selector, m.pager.find(s.address, seq), 0) {
			continue
		}
		if seqnum.Compare(seq, e.Ref.Message) < 0 && m.store.groupOf(s.address, seq) == m.store.groupCode(mi) {
			return seq
		}
	}
	return 0
}
