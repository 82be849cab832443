package reference

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var (
	firstSeed = flag.Uint64("model.seed", 1, "the first seed; 0 picks a new one")
	seeds     = flag.Int("model.seeds", testkit.ByForm(fastSeeds, coveringSeeds), "the least number of histories")
	length    = flag.Int("model.ops", 80, "the number of operations in each history")
	failures  = flag.Int("model.failures", 1, "the number of failures after which the test stops")
)

const (
	fastSeeds     = 100
	coveringSeeds = 400 // enough to exercise every required event
)

func startingSeed() uint64 {
	if *firstSeed == 0 {
		return rand.Uint64N(1 << 40)
	}
	return *firstSeed
}

func TestBrokerBehavesLikeTheModel(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	first := startingSeed()
	events, failed := map[string]int{}, 0
	play := func(history []*op) (string, int) { return run(history, map[string]int{}) }
	isMissing := func(event string) bool { return events[event] == 0 && *seeds >= fastSeeds }
	ran := 0
	for ; ran < *seeds || ran < coveringSeeds && slices.ContainsFunc(requiredEvents(), isMissing); ran++ {
		seed := first + uint64(ran)
		history := generate(seed, *length)
		if seed%4 == 1 {
			history = withReplays(seed, withHistory(seed, history))
		}
		if fault, _ := run(history, events); fault == "" {
			continue
		}
		t.Errorf("-model.seed=%d -model.seeds=1 -model.ops=%d\n%s", seed, *length, report(history, play))
		if failed++; failed == *failures {
			return
		}
	}
	t.Logf("%d seeds from %d", ran, first)
	if t.Failed() {
		return
	}
	for _, event := range slices.Sorted(maps.Keys(events)) {
		t.Logf("%8d %s", events[event], event)
	}
	if n := events[undecided]; n > 1+ran/50 {
		t.Errorf("%d histories ended early: %s", n, undecided)
	}
	for _, event := range requiredEvents() {
		if isMissing(event) {
			t.Errorf("no history has exercised: %s", event)
		}
	}
}

// Random histories seldom suspend a route between a prepare and its commit.
func TestStrandedPreparedSendBehavesLikeTheModel(t *testing.T) {
	events := map[string]int{}
	fault, _ := run([]*op{
		{kind: opCreate, name: "q.a"},
		{kind: opTxSend, name: topicX, message: &message{id: 1, size: 150, priority: defaultPriority, delay: 3, ttl: 5}},
		{kind: opPrepare},
		{kind: opRoute, route: route{from: topicX, to: "q.a", owner: formerOwner}},
		{kind: opCommitPrepared},
		{kind: opWait, n: 12},
	}, events)
	if fault != "" || events["route: a prepared send is stranded"] == 0 {
		t.Fatalf("%s\n%v", fault, events)
	}
}

// requiredEvents lists what the histories must contain for the comparison to mean anything.
func requiredEvents() []string {
	all := []string{
		"delivered", "a delay has ended", "a back-off has ended", "back-off change", "wildcard fan-out",
		"senders are held", "two commands in one entry", "duplicate skipped", "settle-timeout",
		"auto-delete", "auto-delete: a transaction keeps the queue",
		"exclusive: a consumer stands by", "group: a message waits for its consumer", "a move has stopped",
		"expire on return", "return in flight", "return in a transaction", "return prepared",
		"last value: replaced", "last value: the old one is held", "last value: a backlog is thinned",
		"last value: one that came back is dropped",
		"left: expired", "left: rejected", "left: max-failures", "left: queue-full",
		"diverted: a loop", "diverted: the address is a topic", "diverted: the queue is full",
		"diverted: to the end of its dead-letter queue",
		"refused: full", "refused: too large", "refused: duplicate", "refused: no auto-create",
		"refused: a queue or delivery is gone", "refused: a route is suspended",
		"duplicate ID with another body",
		"route: moved", "route: copied", "route: a cycle is refused", "route: its end is not deleted",
		"record: consumed", "record: expired", "record: dropped", "record: replaced", "record: purged",
		"record: removed", "record: moved", "record: dead-lettered", "record: deleted", "replay: sent",
	}
	for kind := range weights {
		all = append(all, "op "+string(kind))
	}
	for i, state := range []string{"waiting", "delayed", "in back-off", "in flight", "in a transaction", "prepared"} {
		for _, what := range []string{"purge", "remove", "move", "copy", "delete", "TTL change"} {
			all = append(all, what+" "+state)
		}
		if i < 3 {
			all = append(all, "evict "+state, "expire "+state)
		}
	}
	return all
}

// run plays a history on a new broker and a new model, and adds what happened to events. It returns the first
// difference, or "", and how many operations it has begun.
func run(history []*op, events map[string]int) (fault string, played int) {
	defer catch(&fault)
	b, m := newBroker(command.Level), newModel()
	for _, o := range history {
		played++
		o.aim(m)
		times := 1
		if o.kind == opWait { // time passes in steps of 1 ms
			times = o.n
		}
		for range times {
			if m, fault = compare(b, m, o); slices.Contains(m.events, undecided) {
				events[undecided]++
				return b.finish(), played
			}
			if fault != "" {
				return fault, played
			}
			for _, event := range m.events {
				events[event]++
			}
		}
	}
	return b.finish(), played
}

// catch turns a panic into a fault, so that its history is shortened like any other.
func catch(fault *string) {
	if r := recover(); r != nil {
		*fault = fmt.Sprint("panic: ", r)
	}
}

// compare applies one operation to both, lets them come to rest, and returns the new model and the difference.
func compare(b *broker, m *model, o *op) (*model, string) {
	if m.unspecified(o) {
		return m, ""
	}
	m.events, m.delivered, b.delivered = nil, [consumerSlots][]string{}, [consumerSlots][]string{}
	got, want := b.apply(o), m.apply(o)
	if got != want {
		return m, fmt.Sprintf("broker: %s\nmodel:  %s %q", got, want, m.events)
	}
	if worked := b.rest(); got == skipped || o.kind == opWait && !worked && len(m.steps()) == 0 {
		return m, ""
	}
	m.note("op " + string(o.kind))
	seen := b.view()
	m, same := m.settle(seen)
	if same {
		for _, q := range b.Machine.Queues() {
			if fault := m.holdFault(q.Name, slices.Contains(b.Machine.Throttled(), q.Incarnation)); fault != "" {
				return m, fault
			}
		}
		return m, ""
	}
	lines, expected := []string{fmt.Sprintf("at %d ms; the model noted %q", m.now-1, m.events)}, m.view()
	for _, line := range slices.Compact(slices.Concat(seen, expected).sorted()) {
		switch inBroker, inModel := slices.Contains(seen, line), slices.Contains(expected, line); {
		case !inModel:
			lines = append(lines, "broker: "+line)
		case !inBroker:
			lines = append(lines, "model:  "+line)
		}
	}
	return m, strings.Join(lines, "\n")
}
