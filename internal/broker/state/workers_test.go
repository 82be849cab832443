package state

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// These tests run random workers in simulated time, and judge the dispatcher only by what the workers saw (C30).

var (
	workerSeed  = flag.Uint64("workers.seed", 0, "the first seed of the tests with random workers")
	workerSeeds = flag.Int("workers.seeds", 0, "their number of seeds, or 0 for the default")
)

// task is a delivery at a worker. ends is the uptime at which its handler returns, or 0 while it is prefetched.
type task struct {
	ref         command.DeliveryRef
	group, text string
	began, ends int64
}

// worker is one link. Like a JMS session, one with a single handler releases its prefetch after a failure.
type worker struct {
	link               uint32
	handlers, prefetch int
	tasks              []*task
}

// crew is the workers of the address q.
type crew struct {
	*peer
	rng     *rand.Rand
	workers []*worker
	// handle returns the ms that a handler takes.
	handle func(w *worker, x *task) int64
	// fails is called when a handler returns. By default, the messages fail whose text starts with "bad".
	fails func(x *task) bool

	calls    map[string]int // by text
	finished map[string]int // by group
	// These are the ms that handlers have worked.
	onRetries, onFirstAttempts int64
	faults                     []string
}

func newCrew(t *testing.T, seed uint64) *crew {
	c := &crew{
		peer: newBroker(t).connect(1, "p"), rng: rand.New(rand.NewPCG(seed, 0)),
		calls: map[string]int{}, finished: map[string]int{},
		fails: func(x *task) bool { return strings.HasPrefix(x.text, "bad") },
	}
	c.noTwin = true
	return c
}

// hire attaches workers to a queue or to a shared subscription. A queue's may have selectors that match every message.
func (c *crew) hire(workers, handlers, prefetch int) {
	open := command.LinkOpen{Address: "q", Create: true}
	if c.rng.IntN(3) == 0 {
		open.Routing, open.Subscription = command.Multicast, command.Subscription{Name: "s", Shared: true}
	}
	selects := !open.Subscription.Shared && c.rng.IntN(2) == 0
	for i := range uint32(workers) {
		open.Link = i + 1
		text := []string{"JMSPriority = 4", "JMSPriority < 5"}[c.rng.IntN(2)]
		open.Filter = onlyIf(selects && c.rng.IntN(4) > 0, parsed(c.TB, text))
		c.attach(new(open), uint32(prefetch))
		c.workers = append(c.workers, &worker{link: open.Link, handlers: handlers, prefetch: prefetch})
	}
}

func (c *crew) faultf(format string, args ...any) {
	c.faults = append(c.faults, fmt.Sprintf(format, args...))
}

// receive takes the deliveries of the last entry. A few entries are also applied to a reloaded state, and compared.
func (c *crew) receive() {
	for _, e := range c.kind(command.EffectDeliver) {
		m := []byte(c.body(e))
		head := msgcodec.SplitHead(m)
		w := c.workers[e.Link-1]
		w.tasks = append(w.tasks, &task{ref: e.Ref, group: string(head.GroupID()), text: string(m[head.Size:])})
	}
	c.noTwin = c.rng.IntN(400) != 0
}

// tickInterval is the ms after which the leader looks for retries that have come due.
const tickInterval = 10

// step lets the next handler return, or a retry come due before that. It reports false if no handler is running.
func (c *crew) step() bool {
	var next *task
	var at *worker
	for _, w := range c.workers {
		for _, x := range w.tasks[:min(len(w.tasks), w.handlers)] {
			if x.ends == 0 {
				x.began, x.ends = c.uptime, c.uptime+c.handle(w, x)
			}
			if x.ends < c.uptime+hour && (next == nil || x.ends < next.ends) {
				next, at = x, w
			}
		}
	}
	if next == nil {
		return false
	}
	if c.m.Next().Now(c.wall+next.ends-c.uptime, next.ends) && c.uptime+tickInterval < next.ends {
		c.wall += tickInterval
		c.uptime += tickInterval
		c.system(&command.Tick{})
		c.receive()
		return true
	}
	c.wall += next.ends - c.uptime
	c.uptime = next.ends
	c.count(next)
	c.end(at, next)
	return true
}

func (c *crew) count(x *task) {
	if c.calls[x.text]++; c.calls[x.text] > 1 {
		c.onRetries += x.ends - x.began
	} else {
		c.onFirstAttempts += x.ends - x.began
	}
	if x.group != "" && !strings.HasSuffix(x.text, fmt.Sprint(" ", c.finished[x.group])) {
		c.faultf("%q was handled after %d messages of its group", x.text, c.finished[x.group])
	}
}

func (c *crew) end(w *worker, x *task) {
	w.tasks = slices.DeleteFunc(w.tasks, func(other *task) bool { return other == x })
	settle := &command.Settle{Conn: c.id, Link: w.link, Disposition: failedAttempt, Refs: []command.DeliveryRef{x.ref}}
	allow := &command.Allow{Conn: c.id, Link: w.link, Messages: 1, Bytes: 1 << 20}
	switch {
	case !c.fails(x):
		settle.Disposition = acceptance
		c.finished[x.group]++
		c.play(settle, allow)
	case w.handlers == 1 && w.prefetch > 1:
		giveBack := &command.Settle{Conn: c.id, Link: w.link, Disposition: release}
		for _, prefetched := range w.tasks {
			giveBack.Refs = append(giveBack.Refs, prefetched.ref)
		}
		w.tasks = nil
		allow.Messages = uint32(w.prefetch)
		c.play(&command.Withdraw{Conn: c.id, Link: w.link}, settle, giveBack)
		c.play(allow)
	default:
		c.play(settle, allow)
	}
}

// play applies the commands as one entry.
func (c *crew) play(commands ...command.Command) {
	c.do(c.node, commands...)
	c.receive()
}

// playStuckWorker lets handlers hang in some workers, each of which may prefetch all groups.
func playStuckWorker(t *testing.T, seed uint64) []string {
	c := newCrew(t, seed)
	workers, groups, each := 2+c.rng.IntN(7), 10+c.rng.IntN(30), 3+c.rng.IntN(5)
	stuck := 1 + c.rng.IntN(workers/2)
	c.policy("q", serialGroups)
	c.hire(workers, 1, groups)
	hangs := c.rng.Perm(workers)[:stuck]
	c.handle = func(w *worker, _ *task) int64 {
		if slices.Contains(hangs, int(w.link-1)) {
			return 100 * hour
		}
		return 1 + c.rng.Int64N(20)
	}
	var messages []string
	for i := range groups * each {
		messages = append(messages, fmt.Sprintf("g%d/g%[1]d %d", i%groups, i/groups))
	}
	c.post("q", messages...)
	for c.receive(); c.step(); {
	}
	served := 0
	for _, n := range c.finished {
		served += n / each
	}
	if fair := (groups + workers - 1) / workers; served < groups-stuck*fair {
		c.faultf("%d of %d workers hang, and only %d of %d groups were served", stuck, workers, served, groups)
	}
	return c.faults
}

// playFailingBank lets some messages fail slowly for ever, while a backlog of healthy ones waits.
func playFailingBank(t *testing.T, seed uint64) []string {
	const failing, healthy, quick = 12, 900, 50
	c := newCrew(t, seed)
	groups := c.rng.Uint64N(3) // none, some or all messages have a group
	c.policy("q", number(command.RedeliveryDelay, 10), number(command.MaxRedeliveryDelay, 10),
		number(command.Groups, min(groups, command.GroupsSerial)), number(command.RetryFor, 100*hour))
	size := 1 + c.rng.IntN(4)
	switch c.rng.IntN(3) {
	case 0:
		c.hire(size, 1, 1)
	case 1:
		c.hire(size, 1, 2+c.rng.IntN(10))
	default:
		c.hire(1, size, size)
	}
	slow := int64(quick * (1 + c.rng.IntN(20)))
	c.handle = func(_ *worker, x *task) int64 {
		if strings.HasPrefix(x.text, "bad") {
			return slow
		}
		return quick/2 + c.rng.Int64N(quick)
	}
	var messages []string
	for i := range failing + healthy {
		switch hasGroup := groups == 2 || (groups == 1 && i%2 == 0); {
		case !hasGroup && i < failing:
			messages = append(messages, fmt.Sprint("/bad", i))
		case !hasGroup:
			messages = append(messages, fmt.Sprint("/good", i))
		case i < failing:
			messages = append(messages, fmt.Sprintf("b%d/bad%[1]d 0", i), fmt.Sprintf("b%d/behind%[1]d 1", i))
		default:
			messages = append(messages, fmt.Sprintf("g%d/g%[1]d %d", i%100, (i-failing)/100))
		}
	}
	c.post("q", messages...)
	c.receive()
	c.judgeShare(healthy, func() bool { return len(c.calls) >= failing+healthy*9/10 })
	for steps := 0; len(c.calls) < failing+healthy && len(c.faults) == 0; steps++ {
		if !c.step() || steps > 2*healthy {
			c.faultf("%d messages were never delivered", failing+healthy-len(c.calls))
		}
	}
	c.judgeSpareTime()
	c.judgeLateMessage(slow)
	return c.faults
}

// judgeShare lets the workers run until the backlog is nearly done.
func (c *crew) judgeShare(healthy int, isNearlyDone func() bool) {
	for steps := 0; !isNearlyDone() && steps < 4*healthy && c.step(); steps++ {
	}
	if percent := 100 * c.onRetries / (c.onRetries + c.onFirstAttempts); percent < 5 || percent > 40 {
		c.faultf("retries got %d%% of the time while first attempts waited", percent)
	}
}

// judgeSpareTime checks that the workers stay busy when only retries are left.
func (c *crew) judgeSpareTime() {
	for range 30 {
		c.step()
	}
	for _, w := range c.workers {
		if s := c.m.clients.conns[c.id].links[w.link].sub; len(w.tasks) < w.prefetch && s.returned.Len() > 0 {
			c.faultf("worker %d has room, and %d retries are due", w.link, s.returned.Len())
		}
	}
}

// judgeLateMessage checks that a new message is handled within a few failures, which take slow ms each.
func (c *crew) judgeLateMessage(slow int64) {
	c.post("q", "/late")
	c.receive()
	for deadline := c.uptime + 6*slow; c.calls["late"] == 0; {
		if !c.step() || c.uptime > deadline {
			c.faultf("a new message has waited for six failures")
			return
		}
	}
}

// eachWorkerSeed plays fastSeeds seeds in the fast form, and many in the long form.
func eachWorkerSeed(t *testing.T, fastSeeds int, play func(*testing.T, uint64) []string) {
	t.Parallel()
	seeds := *workerSeeds
	if seeds == 0 {
		seeds = testkit.ByForm(fastSeeds, 500)
	}
	for seed := *workerSeed; seed < *workerSeed+uint64(seeds); seed++ {
		if faults := play(t, seed); faults != nil {
			t.Errorf("-workers.seed=%d: %s", seed, faults[0])
		}
	}
}

func TestStuckConsumerCollectsNoGroups(t *testing.T) { eachWorkerSeed(t, 10, playStuckWorker) }

func TestRetriesGetAMinorShareOfTheTimeAndAllThatIsSpare(t *testing.T) {
	eachWorkerSeed(t, 6, playFailingBank)
}

func TestSeededWorkersFindMutants(t *testing.T) {
	eachMutant(t, mutant.Workers(), func(m mutant.Mutant) {
		var faults []string
		for seed := uint64(0); faults == nil && seed < 200; seed++ {
			faults = slices.Concat(playOutage(t, seed), playStuckWorker(t, seed), playFailingBank(t, seed),
				playCustomers(t, seed))
		}
		if faults == nil {
			t.Errorf("%s was not found", m)
		} else {
			t.Logf("%s: %s", m, faults[0])
		}
	})
}
