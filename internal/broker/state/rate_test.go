package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func perPeriod(s command.Setting, count, ms uint64) command.PolicyValue {
	return number(s, uint64(command.NewRate(count, ms)))
}

var (
	oneASecond     = perPeriod(command.MaxRate, 1, 1000)
	oneOfEachGroup = perPeriod(command.GroupRate, 1, 1000)
)

// slot is the time in ms between the deliveries of those rates.
const slot = 1040

// settlement settles a delivery to link 1.
func (p *peer) settlement(ref command.DeliveryRef, d command.Disposition) command.Command {
	return &command.Settle{Conn: p.id, Link: 1, Disposition: d, Refs: []command.DeliveryRef{ref}}
}

func TestMaxRateSpacesDeliveriesAndCountsRetries(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", oneASecond)
		p.post("q", "/a", "b/b", "/c")
		p.wantDispatched("1:a")
		p.finish("a", failedAttempt)
		for _, want := range []string{"1:a", "1:b", "1:c"} {
			p.tick(slot - 1)
			p.wantDispatched()
			p.tick(1)
			p.wantDispatched(want)
		}
		p.tick(hour)
		p.tick(1)
		if n := len(p.m.subscriptions.pacers); n != 0 {
			p.Fatalf("an idle queue keeps %d pacers", n)
		}
		p.post("q", "/d", "/e")
		p.wantDispatched("1:d")
	})
}

func TestGroupThatWaitsForItsRateHoldsUpNoOther(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", oneOfEachGroup)
		p.post("q", "a/a1", "a/a2", "a/a3", "b/b1", "/x", "/y")
		p.wantDispatched("1:a1", "1:b1", "1:x", "1:y")
		p.tick(slot - 1)
		p.wantDispatched()
		p.tick(1)
		if e := p.one(command.EffectDeliver); e.Count != 0 || !e.FirstAcquirer {
			p.Fatalf("the wait has counted as an attempt: %+v", e)
		}
		p.wantDispatched("1:a2")
		p.post("q", "b/b2")
		p.wantDispatched("1:b2")
	})
}

func TestSelectorDoesNotPassAWaitingGroupsBacklogAgain(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", oneOfEachGroup)
	p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Filter: parsed(t, "JMSPriority = 4")}, 100)
	p.post("q", backlogOf("g", 1, 3*minSteps)...)
	p.tick(1)
	for i := 1; i < 5; i++ {
		p.wall, p.uptime = p.wall+slot, p.uptime+slot
		p.post("q", "g0/last", fmt.Sprint("quiet", i, "/quiet"))
		p.wantDispatched(fmt.Sprint("1:g0 ", i), "1:quiet")
	}
}

func TestNewMessageDoesNotPassThoseThatItsGroupHasYetToOffer(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", number(command.DefaultTTL, 1000), oneOfEachGroup)
	p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Filter: parsed(t, "JMSPriority = 4")}, 1000)
	p.post("q", "a/a1", "a/expires")
	p.tick(500)
	p.post("q", append(slices.Repeat([]string{"/other"}, maxOffered), "a/a2")...)
	p.wall, p.uptime = p.wall+slot-500, p.uptime+slot-500
	p.post("q", "a/a3")
	p.wantDispatched()
	p.tick(slot - 1000)
	p.wantDispatched("1:a2")
}

// Two consumers with selectors get credit and settle at random, while the groups offer their backlogs in parts.
func TestSelectorsKeepAGroupsOrderUnderItsRate(t *testing.T) {
	for seed := range testkit.ByForm[uint64](3, 30) {
		rng := rand.New(rand.NewPCG(seed, 2))
		p := newBroker(t).connect(1, "p")
		p.noTwin = seed < 3
		p.policy("q", perPeriod(command.GroupRate, []uint64{20, 200, 5000}[seed%3], 1000))
		for link := uint32(1); link <= 2; link++ {
			p.attach(&command.LinkOpen{Link: link, Address: "q", Create: true, Filter: parsed(t, "JMSPriority = 4")}, 0)
			p.declare(link, command.Handlers(rng.IntN(3)), 0)
		}
		sent, got := map[string]int{}, map[string]int{}
		var settles []command.Command
		check := func() {
			for i, e := range p.kind(command.EffectDeliver) {
				var group string
				var n int
				if _, err := fmt.Sscan(p.dispatched()[i][2:], &group, &n); err != nil || n != got[group] {
					t.Fatalf("seed %d: %s has got %d after %d others: %v", seed, group, n, got[group], err)
				}
				got[group]++
				settles = append(settles,
					&command.Settle{Conn: p.id, Link: e.Link, Disposition: acceptance, Refs: []command.DeliveryRef{e.Ref}})
			}
		}
		for step := 0; step < 30 || !maps.Equal(sent, got); step++ {
			if step > 20_000 {
				t.Fatalf("seed %d: got %v of %v", seed, got, sent)
			}
			ms := rng.Int64N(70)
			p.wall, p.uptime = p.wall+ms, p.uptime+ms
			switch group := fmt.Sprint("g", rng.IntN(3)); {
			case step < 30 && step%10 == 0:
				var messages []string
				for range maxOffered + rng.IntN(50) {
					messages = append(messages, fmt.Sprintf("%s/%[1]s %d", group, sent[group]))
					sent[group]++
				}
				p.post("q", messages...)
			case step < 60 && step%4 == 0:
				p.post("q", fmt.Sprintf("%s/%[1]s %d", group, sent[group]))
				sent[group]++
			case len(settles) > 0 && rng.IntN(2) == 0:
				p.do(1, settles...)
				settles = nil
			default:
				p.allow(uint32(1+rng.IntN(2)), uint32(1+rng.IntN(20)))
			}
			check()
		}
	}
}

func TestChangedRateAppliesAtOnce(t *testing.T) {
	for _, setting := range []command.Setting{command.MaxRate, command.GroupRate} {
		forEachReader(t, func(p *peer) {
			p.policy("q", perPeriod(setting, 1, hour))
			p.post("q", "a/a1", "a/a2", "a/a3", "a/a4")
			p.policy("q", perPeriod(setting, 1, 1000))
			p.tick(slot)
			p.wantDispatched("1:a2")
			p.policy("q", perPeriod(setting, 1, hour))
			p.tick(slot)
			p.wantDispatched()
			p.policy("q", number(setting, 0))
			p.tick(1)
			p.wantDispatched("1:a3", "1:a4")
		})
	}
}

func TestMessageOutsideItsGroupKeepsToTheGroupsRate(t *testing.T) {
	t.Run("undeliverable-here", func(t *testing.T) {
		p := newBroker(t).connect(1, "p")
		p.policy("q", oneOfEachGroup)
		p.receiver(1, "q", 10)
		p.post("q", "a/a1")
		a1 := p.refOf("a1")
		p.receiver(2, "q", 10)
		p.do(1, p.settlement(a1, command.Disposition{Outcome: command.Modified, UndeliverableHere: true}))
		p.wantDispatched()
		p.tick(slot)
		p.wantDispatched("2:a1")
	})
	t.Run("on hold", func(t *testing.T) {
		p := newBroker(t).connect(1, "p")
		p.policy("q", holdFailed, oneOfEachGroup)
		p.receiver(1, "q", 10)
		p.post("q", "a/a1", "a/a2")
		p.finish("a1", rejection)
		p.do(1, &command.BackoffEnd{Address: "q", Positions: []uint64{1}})
		p.wantDispatched()
		p.tick(slot)
		p.wantDispatched("1:a1")
	})
}

// Log entries come at irregular times, as they do on a busy node.
func TestBacklogUsesItsRateAndNoMore(t *testing.T) {
	for _, count := range []uint64{2, 100, 5000} {
		for _, setting := range []command.Setting{command.MaxRate, command.GroupRate} {
			const seconds = 3
			p := newBroker(t).connect(1, "p")
			p.noTwin = true
			p.policy("q", perPeriod(setting, count, 1000))
			p.receiver(1, "q", 0)
			for range seconds + 1 {
				p.post("q", backlogOf("g", 1, int(count))...)
			}
			rng, now := rand.New(rand.NewPCG(count, 1)), int64(0)
			var times []int64
			for p.allow(1, 1<<20); now < seconds*1000; {
				times = append(times, slices.Repeat([]int64{now}, len(p.refs()))...)
				step := 1 + rng.Int64N(35)
				now += step
				p.tick(step)
			}
			if used := float64(len(times)) / float64(seconds*count); used < 0.95 {
				t.Errorf("%s=%d/s: %.3f of the rate was used", setting.Info().Name, count, used)
			}
			for i := int(count); i < len(times); i++ {
				if span := times[i] - times[i-int(count)]; span <= 1000 {
					t.Fatalf("%s=%d/s: one more in %d ms", setting.Info().Name, count, span)
				}
			}
		}
	}
}

func TestRememberedGroupsStayWithinTheirMemory(t *testing.T) {
	const most = 1000
	p := newBroker(t).connect(1, "p")
	p.system(&command.NodeRoom{Node: 1, Memory: most * paceCost * pacesShare})
	p.policy("#", perPeriod(command.GroupRate, 1, hour))
	p.receiver(1, "q", 0)
	p.receiver(2, "other", 10)
	p.declare(1, command.SeveralHandlers, 0)
	p.post("q", backlogOf("g", 2*most, 1)...)
	p.allow(1, 2*most)
	if n := len(p.refs()); n != most+1 || !p.m.Retries("q").Groups().AtRateMemory {
		t.Fatalf("%d groups were started: %+v", n, p.m.Retries("q").Groups())
	}
	p.settle(1, command.Accepted, p.refs()...)
	p.post("other", "a/a", "b/b")
	p.wantDispatched("2:a", "2:b")

	delivered := 0
	for p.m.Next().Uptime != Never {
		p.tick(max(p.m.Next().Uptime-p.m.cluster.uptime, 1))
		delivered += len(p.refs())
	}
	if delivered != most-1 || p.m.totals.paces != 0 {
		t.Errorf("%d more were delivered, and %d paces stay", delivered, p.m.totals.paces)
	}
}

func TestSubscriptionHasLimitsOfItsOwn(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	for i, name := range []string{"hooks", "mail", "audit"} {
		p.attach(&command.LinkOpen{
			Link: uint32(i + 1), Address: "shop.paid", Create: true, Routing: command.Multicast,
			Subscription: command.Subscription{Name: name, Shared: true, Durable: true},
		}, 100)
	}
	p.policy("shop.paid", number(command.MaxInFlight, 3))
	p.policy("shop.#::hooks", number(command.MaxInFlight, 1), oneOfEachGroup)
	p.policy("shop.paid::hooks", number(command.MaxInFlight, 0))
	p.policy("#::mail", oneASecond)
	p.post("shop.paid", "a/a1", "a/a2", "b/b", "c/c", "d/d")
	p.wantDispatched("1:a1", "1:b", "1:c", "1:d", "2:a1", "3:a1", "3:a2", "3:b")
	if got := fmt.Sprint(p.m.PolicyOf("shop.paid::hooks")); strings.Count(got, "::hooks") != 2 {
		t.Errorf("its settings are %s", got)
	}
	p.do(1, &command.PolicyDelete{Pattern: "#::mail"})
	p.tick(1)
	p.wantDispatched("2:a2", "2:b")
}

func TestStoredPolicyOfASubscriptionAppliesFromTheUpgrade(t *testing.T) {
	p := newBrokerAt(t, command.Level11).connect(1, "p")
	p.attach(&command.LinkOpen{
		Link: 1, Address: "t", Create: true, Routing: command.Multicast,
		Subscription: command.Subscription{Name: "s", Durable: true},
	}, 100)
	p.policy("t", number(command.MaxInFlight, 1))
	p.policy("t::s", number(command.MaxInFlight, 2))
	p.post("t", "/a", "/b", "/c")
	p.wantDispatched("1:a")
	p.finalize()
	p.wantDispatched("1:b")
}

func TestPolicyOfASubscriptionIsRefusedWithTheCause(t *testing.T) {
	for _, tt := range []struct {
		pattern string
		value   command.PolicyValue
		want    string
	}{
		{"t::s", serialGroups, `groups is the same for all subscriptions of a topic, so set it for "t"`},
		{"t::", oneASecond, "needs the whole name of a subscription"},
		{"t::*", oneASecond, "without wildcards"},
		{"::s", oneASecond, "not a valid address pattern"},
		{"t", perPeriod(command.MaxRate, 1, 999), "a period of a second"},
		{"t", perPeriod(command.GroupRate, 0, 1000), "it needs 1 to"},
	} {
		if no := CheckPolicy(tt.pattern, []command.PolicyValue{tt.value}); no == nil ||
			!strings.Contains(no.Description, tt.want) {
			t.Errorf("%s: got %v, want %q", tt.pattern, no, tt.want)
		}
	}
}

// stallAges returns the age of each stall of the only queue.
func (p *peer) stallAges() map[ProblemKind]uint64 {
	ages := map[ProblemKind]uint64{}
	for _, x := range p.m.Problems(p.m.cluster.wall.now) {
		ages[x.Kind] = x.Age
	}
	return ages
}

// serveFor lets a worker handle messages for so many seconds, while a healthy customer sends one in each.
func (p *peer) serveFor(seconds int, outcome func(text string) command.Disposition) {
	answer := func() {
		for len(p.refs()) > 0 {
			var settles []command.Command
			for i, text := range p.dispatched() {
				settles = append(settles, p.settlement(p.refs()[i], outcome(strings.TrimPrefix(text, "1:"))))
			}
			p.do(1, settles...)
		}
	}
	for answer(); seconds > 0; seconds-- {
		p.tick(1000)
		answer()
		p.post("q", fmt.Sprint("healthy", seconds, "/healthy"))
		answer()
	}
}

func TestFewWaitingGroupsDoNotMakeAQueueBehind(t *testing.T) {
	const seconds = 30
	for _, tt := range []struct {
		name              string
		policy            command.PolicyValue
		backlog           []string
		isBehind, isStuck bool
	}{
		{"a few wait for their rate", oneOfEachGroup, backlogOf("g", fewGroups, 50), false, false},
		{"many wait for their rate", oneOfEachGroup, backlogOf("g", fewGroups+1, 50), true, false},
		{"a few fail", serialGroups, backlogOf("bad", fewGroups, 3), false, true},
		{"many fail", serialGroups, backlogOf("bad", fewGroups+1, 3), true, true},
		{"one without a group fails", serialGroups, []string{"/bad", "a/a"}, true, false},
		{"the backlog outgrows max-rate", oneASecond, backlogOf("g", 1, 50), true, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := newBroker(t).connect(1, "p")
			p.noTwin = true
			p.policy("q", tt.policy)
			p.receiver(1, "q", 0)
			p.post("q", tt.backlog...)
			p.declare(1, command.SeveralHandlers, 1<<20)
			p.serveFor(seconds, func(text string) command.Disposition {
				if strings.HasPrefix(text, "bad") {
					return failedAttempt
				}
				return acceptance
			})
			ages := p.stallAges()
			if ages[ProblemBehind] >= seconds != tt.isBehind || ages[ProblemFailing] >= seconds != tt.isStuck ||
				ages[ProblemUnread] > 0 {
				t.Errorf("the stalls are %v", ages)
			}
		})
	}
}

func TestSlowCallsAreNotBlamedOnARate(t *testing.T) {
	const call = 3 * slot
	for _, rate := range []command.PolicyValue{oneASecond, oneOfEachGroup} {
		p := newBroker(t).connect(1, "p")
		p.policy("q", rate)
		p.receiver(1, "q", 0)
		p.post("q", backlogOf("g", 1, 20)...)
		for range 5 {
			p.allow(1, 1)
			taken := p.refs()
			for range 2 {
				isBehind := p.stallAges()[ProblemBehind] > call/1000
				if info := p.m.Retries("q").Groups(); info.MaxRate != 0 || isBehind && rate == oneOfEachGroup {
					t.Fatalf("%v: %+v, and the stalls are %v", rate, info, p.stallAges())
				}
				p.tick(call / 2)
			}
			p.settle(1, command.Accepted, taken...)
		}
	}
}

func TestCensusNamesTheLargestGroupsAndHowFarItHasRead(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.noTwin = true
	p.receiver(1, "q", 0)
	p.post("q", slices.Concat(backlogOf("small", 1, 3), backlogOf("single", 2, 1), []string{"/none", "/none"})...)
	for range 6 {
		p.post("q", backlogOf("large", 1, 2000)...)
	}
	got := p.m.ProblemsOf("q", p.m.cluster.wall.now)[0].Backlog.Census
	want := Census{maxCounted, []GroupCount{{"large0", maxCounted - 7}, {"small0", 3}}}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
