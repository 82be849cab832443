package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var (
	tenFailures = number(command.MaxFailures, 10)
	exclusively = number(command.Exclusive, 1)
)

// failInPlace fails the last entry's delivery of a message, and its redeliveries, until it has had ten failures.
func (p *peer) failInPlace(text string) {
	p.Helper()
	for range redeliveryLimit {
		p.finish(text, failedAttempt)
	}
}

// awaitRetry lets the time pass until the back-off of the first failing message of q ends.
func (p *peer) awaitRetry() {
	p.Helper()
	ms := p.m.Retries("q").Describe(RetryPlace{}, 1, 0)[0].Due - p.wall
	p.tick(ms - 1)
	p.tick(1)
}

func TestMessageIsRetriedForAnHourByDefaultWhileItsGroupWaits(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.post("q", "a/a1")
		began := p.wall
		p.failInPlace("a1")
		p.post("q", "a/a2", "b/b1", "/x")
		p.wantDispatched("1:b1", "1:x")
		p.settle(1, command.Accepted, p.refs()...)
		attempts := redeliveryLimit
		for ; len(p.refs()) == 0; attempts++ {
			if p.isLooping() {
				p.Fatalf("attempt %d counts as a loop", attempts)
			}
			p.noTwin = !testkit.Long() && attempts > redeliveryLimit+2 && attempts < 73 // the attempts between are alike
			p.awaitRetry()
			p.wantDispatched("1:a1", "1:a2")
			held := p.refs()
			p.do(1, &command.Allow{Conn: p.id, Link: 1, Messages: 2, Bytes: 1 << 20},
				&command.Settle{Conn: p.id, Link: 1, Disposition: failedAttempt, Refs: held[:1]},
				&command.Settle{Conn: p.id, Link: 1, Disposition: release, Refs: held[1:]})
		}
		p.wantDispatched("1:a2")
		p.wantDepth("DLQ.q", 1, 0)
		if took := p.wall - began; attempts != 75 || took < hour*9/10 || took > hour*11/10 {
			p.Errorf("a dead letter after %d attempts in %d ms", attempts, took)
		}
	})
}

func TestStickyGroupWaitsUnderEveryRetrySetting(t *testing.T) {
	for name, tt := range map[string]struct {
		level  uint32
		policy []command.PolicyValue
		waits  bool
	}{
		"no policy":          {command.Level, nil, true},
		"other settings":     {command.Level, []command.PolicyValue{number(command.MaxMessages, 99)}, true},
		"retry-for":          {command.Level, []command.PolicyValue{retryForHour}, true},
		"max-failures":       {command.Level, []command.PolicyValue{tenFailures}, true},
		"a delay":            {command.Level, []command.PolicyValue{retryInHour}, true},
		"max-failures, once": {command.Level11, []command.PolicyValue{tenFailures}, false},
		"a delay, once":      {command.Level11, []command.PolicyValue{retryInHour}, false},
		"retry-for, once":    {command.Level10, []command.PolicyValue{retryForHour}, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newBrokerAt(t, tt.level).connect(1, "p")
			p.policy("q", tt.policy...)
			p.receiver(1, "q", 100)
			p.post("q", "a/a1")
			p.finish("a1", retryAfter(hour))
			p.post("q", "a/a2")
			if waits := len(p.refs()) == 0; waits != tt.waits {
				t.Errorf("delivered %q", p.dispatched())
			}
		})
	}
}

// A consumer that acknowledges in batches may hold its group's later messages for as long as no more come.
func TestGroupKeepsItsConsumerAndGoesOnWhateverThatStillHolds(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.receiver(1, "q", 100)
	p.receiver(2, "q", 100)
	p.post("q", "a/a1", "a/a2")
	p.finish("a1", retryAfter(1000))
	p.post("q", "a/a3")
	p.wantDispatched()
	p.tick(1000)
	p.wantDispatched("1:a1", "1:a3")

	p.finish("a1", retryAfter(1000))
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1, Closed: true})
	p.wantDispatched()
	p.tick(1000)
	p.wantDispatched("2:a1", "2:a2", "2:a3")
}

func TestExclusiveQueueWaitsOnlyForAFailuresBackOff(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", exclusively)
		p.post("q", "/named")
		p.finish("named", retryAfter(2*hour))
		p.post("q", "/failing")
		p.failInPlace("failing")
		p.post("q", "/later")
		p.wantDispatched()
		if !p.m.Retries("q").Groups().Halted {
			p.Error("monitoring does not know why the message waits")
		}
		p.tick(2000)
		p.wantDispatched("1:failing", "1:later")
	})
}

func TestExclusiveQueueGoesOnWhenItsFailingMessageLeaves(t *testing.T) {
	for name, remove := range map[string]func(p *peer){
		"given up": func(p *peer) { p.endBackoff(true) },
		"evicted": func(p *peer) {
			p.policy("q", number(command.MaxMessages, 1), number(command.WhenFull, command.FullRing), exclusively)
		},
		"expired": func(p *peer) { p.tick(500) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newBroker(t).connect(1, "p")
			p.policy("q", exclusively)
			p.receiver(1, "q", 100)
			p.send("q", string(withTTL([]byte("failing"), 4, 500)))
			p.failInPlace("failing")
			p.post("q", "/later")
			remove(p)
			p.wantDispatched("1:later")
		})
	}
}

func TestMessageThatExpiresBetweenDefaultRetriesIsADeadLetter(t *testing.T) {
	for name, tt := range map[string]struct {
		play func(p *peer)
		dead uint64
	}{
		"in a back-off":   {func(p *peer) { p.failInPlace("m") }, 1},
		"in a named time": {func(p *peer) { p.finish("m", retryAfter(hour)) }, 1},
		"while it is due": {func(p *peer) {
			p.failInPlace("m")
			p.do(1, &command.QueuePause{Name: "q", Paused: true})
			p.endBackoff(false)
		}, 1},
		"before any pause": {func(p *peer) {
			held := p.refs()
			p.do(1, &command.QueuePause{Name: "q", Paused: true})
			p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: failedAttempt, Refs: held})
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			forEachReader(t, func(p *peer) {
				p.send("q", string(withTTL([]byte("m"), 4, 500)))
				tt.play(p)
				p.tick(500)
				p.wantDepth("q", 0, 0)
				if dlq, _ := p.m.Queue("DLQ.q"); dlq.Depth != tt.dead {
					p.Errorf("%d dead letters, want %d", dlq.Depth, tt.dead)
				}
			})
		})
	}
}

func TestMessageThatExpiresBehindARetryIsADeadLetter(t *testing.T) {
	for name, tt := range map[string]struct {
		group  string
		policy []command.PolicyValue
		dead   uint64
	}{
		"group":     {"a", nil, 2},
		"exclusive": {"", []command.PolicyValue{exclusively}, 2},
		"retry-for": {"a", []command.PolicyValue{number(command.RetryFor, hour)}, 2},
		"unordered": {"", nil, 1},
	} {
		t.Run(name, func(t *testing.T) {
			forEachReader(t, func(p *peer) {
				if tt.policy != nil {
					p.policy("q", tt.policy...)
				}
				send := func(text string) { p.send("q", string(withTTL(grouped(tt.group, false, []byte(text)), 4, 500))) }
				send("failing")
				p.finish("failing", retryAfter(1000))
				p.do(1, &command.QueuePause{Name: "q", Paused: true})
				send("behind")
				p.tick(500)
				p.wantDepth("DLQ.q", tt.dead, 0)

				p.tick(1000 + holdUpMargin)
				send("long after")
				p.tick(500)
				p.wantDepth("q", 0, 0)
				p.wantDepth("DLQ.q", tt.dead, 0)
			})
		})
	}
}

func TestFollowerOfALaterRetryIsADeadLetterIfItExpires(t *testing.T) { testFollowerThatExpires(t) }

func testFollowerThatExpires(t testing.TB) {
	p := newBroker(t).connect(1, "p")
	p.receiver(1, "q", 100)
	p.post("q", "a/first")
	p.finish("first", retryAfter(hour))
	p.send("q", string(withTTL(grouped("a", false, []byte("second")), 4, hour/2)))
	p.tick(hour / 2)
	p.wantDepth("DLQ.q", 1, 0)
}

func TestSettingsThatOnlyShapePausesKeepTheDefaultRetries(t *testing.T) { testShapingSettings(t) }

func testShapingSettings(t testing.TB) {
	for _, v := range []command.PolicyValue{
		number(command.MaxRedeliveryDelay, 10_000), number(command.RedeliveryMultiplier, 300),
		number(command.RedeliveryJitter, 0),
	} {
		s := ScheduleOf(command.Level, []command.PolicyValue{v})
		if s.AtOnce != 9 || s.Total < hour || s.Total > hour+60_000 ||
			(v.Setting == command.MaxRedeliveryDelay && slices.Max(s.Delays) != v.Number) {
			t.Fatalf("%+v gives %+v", v, s)
		}
		p := newBroker(t).connect(1, "p")
		p.policy("q", v)
		p.receiver(1, "q", 100)
		p.post("q", "/m")
		p.failInPlace("m")
		p.tick(1200)
		p.wantDispatched("1:m")
	}
}

func TestExistingQueuesGetTheDefaultRetriesAtFinalize(t *testing.T) {
	p := newBrokerAt(t, command.Level10).connect(1, "p")
	p.policy("explicit", tenFailures)
	p.receiver(1, "q", 100)
	p.receiver(2, "explicit", 100)
	p.post("q", "/old")
	p.failInPlace("old")
	p.wantDepth("DLQ.q", 1, 0)
	p.post("q", "a/a1")
	p.finish("a1", retryAfter(hour))

	p.finalize()
	p.post("q", "a/a2", "/new")
	p.wantDispatched("1:new")
	p.failInPlace("new")
	p.wantDepth("DLQ.q", 1, 0)
	p.post("explicit", "/m")
	p.failInPlace("m")
	p.wantDepth("DLQ.explicit", 1, 0)
}

func TestDueRetriesGoInTheOrderInWhichTheyCameDue(t *testing.T) {
	for _, groups := range [][]string{{"", "", ""}, {"a", "b", "c"}, {"a", "", "c"}} {
		withAndWithoutSelector(t, fmt.Sprint(groups), func(t *testing.T, open *command.LinkOpen) {
			p := newBroker(t).connect(1, "p")
			p.attach(open, 0)
			p.post("q", groups[0]+"/r1", groups[1]+"/r2", groups[2]+"/r3")
			for _, ms := range []int64{20, 30, 10} {
				p.settleNext(1, retryAfter(ms))
			}
			for range 3 {
				p.tick(10)
			}
			p.settleNext(1, release) // one that was only prefetched keeps its place
			p.wantNext("r3", "r1", "r2")
		})
	}
}

func TestRetryThatCameDueFirstStillFollowsItsGroup(t *testing.T) {
	withAndWithoutSelector(t, "", func(t *testing.T, open *command.LinkOpen) {
		p := newBroker(t).connect(1, "p")
		p.attach(open, 3)
		p.post("q", "a/a1", "a/a2", "b/b1")
		held := p.refs()
		for i, ms := range []int64{30, 10, 20} {
			p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: retryAfter(ms), Refs: held[i : i+1]})
		}
		for range 3 {
			p.tick(10)
		}
		p.wantNext("b1", "a1", "a2")
	})
}

// playOutage lets every call fail slowly for ten minutes, on a queue without retry settings. Half of the messages have
// a TTL, and must be dead letters if it ends meanwhile.
func playOutage(t *testing.T, seed uint64) []string {
	const customers, steps, outage = 30, 2, 600_000
	c := newCrew(t, seed)
	isExclusive, workers := c.rng.IntN(4) == 0, 1+c.rng.IntN(2)
	group := func(customer int) string { return fmt.Sprint("g", customer) }
	if isExclusive {
		c.policy("q", exclusively)
		group = func(int) string { return "" }
	}
	c.hire(workers, 1, 1)
	ends := c.uptime + outage
	var done []string
	c.fails = func(x *task) bool {
		if c.uptime >= ends && x.text != "brief" {
			done = append(done, x.text)
		}
		return c.uptime < ends || x.text == "brief"
	}
	c.handle = func(_ *worker, x *task) int64 {
		if c.calls[x.text] < redeliveryLimit {
			return 1
		}
		return 5000
	}
	var messages, want []string
	for i := range customers * steps {
		want = append(want, fmt.Sprintf("g%d %d", i%customers, i/customers))
		messages = append(messages, group(i%customers)+"/"+want[i])
	}
	c.send("q", string(withTTL([]byte("brief"), 4, 500)))
	c.receive()
	c.post("q", messages...)
	for c.receive(); c.uptime < ends; {
		c.stepOrWait()
	}
	if !isExclusive {
		c.judgeTurns()
	}
	for len(done) < len(want) && c.uptime < ends+hour {
		c.stepOrWait()
	}
	if dlq, _ := c.m.Queue("DLQ.q"); dlq.Depth != 1 {
		c.faultf("there are %d dead letters, and only one message has expired", dlq.Depth)
	}
	if len(done) != len(want) || (isExclusive && !slices.Equal(done, want)) {
		c.faultf("after the outage, the workers handled %q", done)
	}
	return c.faults
}

// stepOrWait is like step, but lets a second pass if no handler is running.
func (c *crew) stepOrWait() {
	if !c.step() {
		c.wall += 1000
		c.uptime += 1000
		c.system(&command.Tick{})
		c.receive()
	}
}

// judgeTurns checks that no message has had twice the retries of another, give or take a few.
func (c *crew) judgeTurns() {
	var retries []int
	for text, calls := range c.calls {
		if text != "brief" {
			retries = append(retries, calls-redeliveryLimit)
		}
	}
	if least, most := slices.Min(retries), slices.Max(retries); most > 2*max(least, 0)+4 {
		c.faultf("one message had %d retries, and another %d", most, least)
	}
}

func TestOutageMakesNoDeadLetterAndKeepsTheOrderByDefault(t *testing.T) {
	eachWorkerSeed(t, 3, playOutage)
}
