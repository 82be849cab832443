package forwarding

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	pairs         = 49 // of protocols; consecutive seeds take them in turn
	workers       = 32
	maxActions    = 9
	queuesPerSite = 4
	maxFailed     = 10 // chains, after which the test stops
)

var (
	chains    = flag.Uint64("forward.chains", testkit.ByNight[uint64](pairs, 3*pairs), "how many chains to run")
	firstSeed = flag.Uint64("forward.seed", 0, "the seed of the first chain")
)

func TestMessageKeepsItsMeaningThroughAnyChainOfSteps(t *testing.T) {
	sites := []*site{startSite(t, "east"), startSite(t, "west")}
	var counts tally
	var running sync.WaitGroup
	for worker := range uint64(workers) {
		running.Go(func() {
			for n := worker; n < *chains && counts.of("failed") < maxFailed; n += workers {
				seed := *firstSeed + n
				if !t.Run(fmt.Sprint(seed), func(t *testing.T) { runChain(t, seed, sites, &counts) }) {
					counts.add("failed")
				}
			}
		})
	}
	running.Wait()
	t.Log(counts.events)
	for _, event := range strings.Fields(
		"route move copy retry rejected max-failures eviction expiry failure bridge loop export " +
			"history replay return send-back") {
		if counts.of(event) == 0 && *chains >= pairs {
			t.Errorf("no chain had the event %q", event)
		}
	}
}

// tally counts the events of all chains.
type tally struct {
	mu     sync.Mutex
	events map[string]int
}

func (t *tally) add(event string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.events == nil {
		t.events = map[string]int{}
	}
	t.events[event]++
}

func (t *tally) of(event string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.events[event]
}

// chain is one message on its way through queues of its own. They have the same names at both sites.
type chain struct {
	t      *testing.T
	ctx    context.Context
	rng    *rand.Rand
	name   string
	sites  []*site
	queues []place // those that it has created
	counts *tally
	story  []string

	at     place
	stored adminapi.Message // what the broker said of the message when it arrived there
	want   model
}

func runChain(t *testing.T, seed uint64, sites []*site, counts *tally) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Patience)
	defer cancel()
	c := &chain{
		t: t, ctx: ctx, rng: rand.New(rand.NewPCG(seed, 0)), name: fmt.Sprint("c", seed), sites: sites, counts: counts,
	}
	n := uint64(len(protocols))
	sender, receiver := protocols[seed%n], protocols[seed/n%n]
	defer func() {
		if failure := recover(); failure != nil {
			t.Errorf("%v\n%s", failure, debug.Stack())
		}
		if t.Failed() {
			t.Logf("-forward.chains 1 -forward.seed %d: from %s to %s: %s", seed, sender.name, receiver.name,
				strings.Join(c.story, ", "))
		}
	}()
	c.run(sender, receiver)
	for _, p := range c.queues {
		if left, _ := p.browse(ctx); len(left) > 0 {
			t.Errorf("%d messages are left in %s", len(left), p)
		}
		p.call(ctx, "DELETE", nil, "queues", p.queue)
	}
}

func (c *chain) run(sender, receiver protocol) {
	sent := randomMessage(c.rng)
	way := c.openWay()
	twin := c.sendTwin(sender, receiver, way, &sent)
	sent.DuplicateID = pick(c.rng, "", c.name)
	c.send(sender, way, sent)
	for range 1 + c.rng.IntN(maxActions) {
		pick(c.rng, actions...)(c)
	}
	for c.want.due.isSet() {
		pick(c.rng, (*chain).expire, (*chain).expire, (*chain).move)(c)
	}
	got, failures := c.receive(receiver, c.at)
	if sender.stampsTime {
		twin.CreatedAt = got.CreatedAt
	}
	if c.want.replay != "" {
		marked := map[string]any{forward.ReplayProperty: c.want.replay}
		maps.Copy(marked, twin.Properties)
		twin.Properties = marked
	}
	c.equal("the delivery count", failures, c.want.failures)
	c.equal("the duplicate ID", got.DuplicateID, sent.DuplicateID)
	if c.want.recorded != "" && got.Annotations[forward.RecordPrefix+"time"] != nil { // JMS shows no such annotations
		c.equal("the exported record's reason", got.Annotations[forward.RecordPrefix+"reason"], c.want.recorded)
	}
	if c.want.recorded != "" {
		isRecord := func(name string, _ any) bool { return strings.HasPrefix(name, forward.RecordPrefix) }
		maps.DeleteFunc(got.Annotations, isRecord)
		maps.DeleteFunc(got.Properties, isRecord) // STOMP has only headers
	}
	for field, want := range contentOf(twin) {
		c.equal(field.String(), contentOf(got)[field], want)
	}
	for name, want := range c.want.records() {
		if !slices.Contains(receiver.hides, name) {
			c.equal(name, recordsOf(got)[name], want)
		}
	}
	c.checkShownExpiry(got, time.Since(sent.CreatedAt))
	if sent.DuplicateID != "" {
		c.sendBack(receiver, sent, got, way.entry)
	}
}

// sendTwin returns the message as it reaches the receiver without any step.
func (c *chain) sendTwin(sender, receiver protocol, w way, m *oncemq.Message) *oncemq.Message {
	direct := place{w.entry.site, c.name + "-twin"}
	c.create(direct)
	sender.send(c.ctx, direct, m)
	twin, _ := c.receive(receiver, direct)
	c.equal("the twin's correlation ID", twin.CorrelationID, m.CorrelationID)
	twin.To = strings.Replace(twin.To, direct.queue, w.entry.queue, 1)
	return twin
}

// send starts the chain.
func (c *chain) send(sender protocol, w way, m oncemq.Message) {
	ttl, delay := addTimes(c.rng, &m)
	c.note("send", w.entry)
	sender.send(c.ctx, w.entry, &m)
	if ttl > 0 {
		c.want.expires = span{m.CreatedAt.Add(ttl), time.Now().Add(ttl)}
	}
	if delay == longDelay {
		c.want.due = span{m.CreatedAt.Add(delay), time.Now().Add(delay)}
	}
	c.await("a short delay ends", func() bool {
		c.arrive(w.end)
		return delay != shortDelay || !c.stored.Delayed
	})
	c.follow(w)
	c.closeWay(w)
}

// receive consumes a message, and waits until its consumer has gone.
func (c *chain) receive(receiver protocol, from place) (*oncemq.Message, uint32) {
	m, failures := receiver.receive(c.ctx, from)
	c.await("the consumer has gone", func() bool {
		var q adminapi.Queue
		check(json.Unmarshal(from.call(c.ctx, "GET", nil, "queues", from.queue), &q))
		return q.Consumers == 0
	})
	return m, failures
}

// sendBack checks that a repeat of the first send is skipped, but not the received message where it has been before.
func (c *chain) sendBack(receiver protocol, sent oncemq.Message, got *oncemq.Message, first place) {
	receiver.send(c.ctx, first, &sent)
	stored, _ := first.browse(c.ctx)
	c.equal("the number of stored repeats", len(stored), 0)

	to := pick(c.rng, append(c.want.via, c.at)...)
	c.note("send-back", to)
	annotate(&sent, message.ViaAnnotation, got.Annotations[message.ViaAnnotation])
	receiver.send(c.ctx, to, &sent)
	stored, _ = to.browse(c.ctx)
	c.equal("the number of messages that came back", len(stored), 1)
	to.purge(c.ctx)
}

// arrive waits until the message is in a queue.
func (c *chain) arrive(to place) {
	var messages []adminapi.Message
	c.await("the message is in "+to.String(), func() bool {
		messages, _ = to.browse(c.ctx)
		return len(messages) > 0
	})
	if to != c.at && slices.Contains(c.want.via, to) {
		c.counts.add("return")
	}
	c.equal("the number of messages", len(messages), 1)
	c.at, c.stored = to, messages[0]
}

// checkStored compares the broker's times with the model, which then takes their exact values.
func (c *chain) checkStored() {
	got, want := &c.stored, &c.want
	if !want.expires.has(got.Expires) {
		c.t.Fatalf("it expires at %v, want %v", got.Expires, want.expires)
	}
	if !want.due.has(got.Due) || got.Delayed != want.due.isSet() {
		c.t.Fatalf("it is due at %v, want %v", got.Due, want.due)
	}
	c.equal("the stored delivery count", got.Count, want.failures)
	want.expires = span{got.Expires, got.Expires}
	want.due = span{got.Due, got.Due}
}

// checkShownExpiry checks the expiry that a consumer sees. Its date may be the sender's, from age ago.
func (c *chain) checkShownExpiry(got *oncemq.Message, age time.Duration) {
	shown := got.ExpiresAt
	if got.TTL != 0 {
		shown = time.Now().Add(got.TTL)
	}
	if !c.want.expires.widened(age).has(shown) {
		c.t.Errorf("the consumer sees the TTL %v and the expiry time %v, want %v", got.TTL, got.ExpiresAt, c.want.expires)
	}
}

// choose returns one of the chain's queues at a site, other than those to avoid.
func (c *chain) choose(s *site, avoid ...place) place {
	for {
		if p := (place{s, fmt.Sprint(c.name, "-", c.rng.IntN(queuesPerSite))}); !slices.Contains(avoid, p) {
			c.create(p)
			return p
		}
	}
}

func (c *chain) create(p place) {
	if !slices.Contains(c.queues, p) {
		p.call(c.ctx, "PUT", nil, "queues", p.queue)
		c.queues = append(c.queues, p)
	}
}

func (c *chain) note(event string, to place) {
	c.counts.add(event)
	c.story = append(c.story, event+" to "+to.String())
}

// await polls less and less often, so that waiting chains leave the processors to the others.
func (c *chain) await(what string, cond func() bool) {
	for wait := 20 * time.Millisecond; !cond(); wait += wait / 2 {
		select {
		case <-time.After(wait):
		case <-c.ctx.Done():
			c.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func (c *chain) equal(what string, got, want any) {
	c.t.Helper()
	if !reflect.DeepEqual(got, want) {
		c.t.Errorf("%s:\n got %.400s\nwant %.400s", what, fmt.Sprintf("%#v", got), fmt.Sprintf("%#v", want))
	}
}
