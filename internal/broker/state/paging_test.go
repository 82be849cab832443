package state

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// pagingTwin follows a testBroker's machine, which keeps all messages in memory, with a cache of about one
// chunk. Unlike the usual twin it is not dumped, so its messages stay paged out across entries.
type pagingTwin struct {
	m    *Machine
	disk *disk
}

// restartPagingTwin loads the paging twin from b's disk.
func (b *testBroker) restartPagingTwin() {
	b.Helper()
	d := b.disk.copy()
	d.quiet = true
	m, err := LoadPaged(testGroup, d.records(testGroup), Paging{d, 4 << 10})
	if err != nil {
		b.Fatal(err)
	}
	m.entry.maxSteps, m.entry.minSteps = b.m.entry.maxSteps, b.m.entry.minSteps
	b.noTwin, b.paging = true, &pagingTwin{m, d}
}

// follow applies an entry that b's machine has already applied, and compares the results.
func (w *pagingTwin) follow(b *testBroker, apply func(*Machine, Changes) ([]command.Effect, error),
	want []command.Effect,
) {
	b.Helper()
	effects, err := apply(w.m, w.disk)
	if err != nil {
		b.Fatalf("entry %d with paging: %v", b.index, err)
	}
	b.trim(w.m)
	show := func(m *Machine) string {
		return fmt.Sprintf("digest %x, %d steps, %d bytes, %+v", m.Digest(), m.entry.steps, m.meter.memoryUsed(), m.Queues())
	}
	if show(w.m) != show(b.m) || !sameEffects(want, effects) {
		b.Fatalf("entry %d\nwith paging: %s\n%+v\nwithout: %s\n%+v", b.index, show(w.m), effects, show(b.m), want)
	}
}

// deepLoad applies random commands to backlogs of many chunks: a queue, a topic with its subscriptions, a
// wildcard subscription and their dead letters.
type deepLoad struct {
	*peer
	r    *rand.Rand
	held map[uint32][]command.DeliveryRef // by link
}

const deepLinks = 7

func (l *deepLoad) open(link uint32) {
	addresses := [deepLinks]string{"q", "q", "DLQ.q", "t.a", "t.a", "t.*", "t.a"}
	c := &command.LinkOpen{Conn: l.id, Link: link, Address: addresses[link-1], Create: true}
	if link > 3 {
		c.Routing, c.Subscription = command.Multicast, command.Subscription{Durable: true, Name: fmt.Sprint(link)}
	}
	if link == 2 {
		c.Filter = colours(l, 1)
	}
	if link == 7 {
		c.Filter = parsed(l, "colour > 1")
	}
	l.do(1, c)
}

func (l *deepLoad) burst() {
	to, kind := []string{"q", "t.a"}[l.r.IntN(2)], l.r.IntN(8)
	var sends []command.Command
	for range 1 + l.r.IntN(200) {
		m := coloured("m", l.r.IntN(8))
		switch kind {
		case 0:
			m = withTTL(m, seqnum.DefaultPriority, uint32(1+l.r.IntN(3)*20_000))
		case 1:
			m = withTTL(m, uint8(l.r.IntN(3)), uint32(1+l.r.IntN(50_000)))
		case 2:
			m = grouped(fmt.Sprint(l.r.IntN(3)), false, m)
		case 4:
			m = withDelay(grouped(fmt.Sprint(l.r.IntN(3)), false, m), forward.DeliveryDelay, 1000*l.r.Int64N(40))
		case 5:
			m = withDelay(coloured("m", l.r.IntN(256)), forward.DeliveryTime, l.wall+l.r.Int64N(40_000))
			m = withTTL(m, uint8(3+l.r.IntN(2)), uint32(l.r.IntN(2)*l.r.IntN(80_000)))
		case 6:
			m = coloured("m", l.r.IntN(256))
		case 3:
			if l.r.IntN(80) == 0 {
				m = withDelay(m, forward.DeliveryDelay, 5000)
			}
		}
		sends = append(sends, &command.Send{Conn: l.id, Link: 99, Request: l.next(), Address: to, Message: m})
	}
	l.do(1, sends...)
}

func (l *deepLoad) step() {
	link, name := uint32(1+l.r.IntN(deepLinks)), []string{"q", "t.a", "DLQ.q"}[l.r.IntN(3)]
	switch n := l.r.IntN(100); {
	case n < 30:
		l.burst()
	case n < 50:
		l.allow(link, uint32(1+l.r.IntN(150)))
	case n < 72:
		how := []command.Disposition{{Outcome: command.Accepted}, rejection, failedAttempt, failedAttempt}[l.r.IntN(4)]
		l.do(1, &command.Settle{Conn: l.id, Link: link, Disposition: how, Refs: l.held[link]})
		delete(l.held, link)
	case n < 82:
		l.wall += int64(l.r.IntN(15_000))
		l.system(&command.Tick{})
	case n < 89:
		values := [][]command.PolicyValue{
			{text(command.ExpiryAddress, "DLQ.q"), number(command.MaxTTL, uint64(1+l.r.IntN(100_000)))},
			{text(command.LastValueKey, "colour")},
			{number(command.MaxMessages, 500), number(command.WhenFull, command.FullRing)},
		}[l.r.IntN(3)]
		values = append(values, number(command.RedeliveryDelay, 10_000*l.r.Uint64N(3)),
			number(command.RedeliveryJitter, 90))
		slices.SortFunc(values, func(a, b command.PolicyValue) int { return int(a.Setting) - int(b.Setting) })
		l.policy(name, values...)
	case n < 92:
		l.do(1, l.move("DLQ.q", "q", l.r.IntN(2) == 0, nil))
	case n < 94:
		l.do(1, &command.QueuePurge{Name: name})
	case n < 96:
		l.do(1, &command.LinkEnd{Conn: l.id, Link: link, Closed: true})
		l.open(link)
	case n < 97:
		l.do(1, &command.QueueDelete{Name: name})
		for link := range uint32(deepLinks) {
			l.do(1, &command.LinkEnd{Conn: l.id, Link: link + 1})
			l.open(link + 1)
		}
	default:
		l.restartPagingTwin()
	}
	for _, e := range l.all {
		if e.Kind == command.EffectDeliver {
			l.held[e.Link] = append(l.held[e.Link], e.Ref)
		}
	}
	l.all = nil
}

func TestPagingChangesNothingInDeepBacklogs(t *testing.T) {
	t.Parallel()
	for seed := *chaosFrom; seed < *chaosFrom+max(*chaosSeeds/10, 2); seed++ {
		b := newBrokerAt(t, []uint32{command.Level2, command.Level, command.Level4, command.Level}[seed%4])
		b.recording, b.m.entry.maxSteps, b.m.entry.minSteps = nil, 150+seed%7*100, 100
		b.restartPagingTwin()
		l := &deepLoad{b.connect(1, "c"), rand.New(rand.NewPCG(uint64(seed), 5)), map[uint32][]command.DeliveryRef{}}
		if seed%2 == 1 {
			b.setQuotas(command.Quotas{StoredBytes: 1 << 30})
		}
		for link := range uint32(deepLinks) {
			l.open(link + 1)
		}
		most := 0
		for i := range 150 {
			if i == 100 {
				b.finalize()
			}
			l.step()
			most = max(most, b.paging.m.pagedChunks())
		}
		b.same(fmt.Sprint("the paging machine of seed ", seed), b.m.dump(), b.paging.m.dump())
		if err := b.paging.m.verify(); err != nil || most < 10 {
			t.Errorf("seed %d: %v; at most %d chunks were paged out", seed, err, most)
		}
	}
}

func TestBudgetCountsOnlySummariesOfDeepBacklog(t *testing.T) {
	t.Parallel()
	b := newBrokerAt(t, command.Level2)
	b.recording, b.noTwin = nil, true
	b.system(&command.NodeRoom{Node: 1, Memory: 6 << 20})
	p := b.connect(1, "c")
	b.stock("q", 110_000)
	if q, _ := b.m.Queue("q"); q.Depth == 110_000 {
		t.Errorf("level 2 refused nothing: %+v", b.m.CapacityInfo())
	}
	b.finalize()
	before := b.m.CapacityInfo().Used
	b.stock("q", 100*chunkSize)
	if each := (b.m.CapacityInfo().Used - before) / 100; each != summaryCost || p.trySend("q", "m") != "" {
		t.Errorf("a further chunk costs %d bytes, want %d; %+v", each, summaryCost, b.m.CapacityInfo())
	}
}

// brokenSource fails every read.
type brokenSource struct{}

func (brokenSource) Get(_, dst []byte) ([]byte, bool, error) {
	return dst, false, errors.ErrUnsupported
}

func TestFailedPageInStopsTheMachine(t *testing.T) {
	t.Parallel()
	faults := map[string]func(w *pagingTwin, key string){
		"read error": func(w *pagingTwin, _ string) { w.m.store.pager.Source = brokenSource{} },
		"missing":    func(w *pagingTwin, key string) { delete(w.disk.kv, key) },
		"truncated":  func(w *pagingTwin, key string) { w.disk.kv[key] = w.disk.kv[key][:1] },
		"resized":    func(w *pagingTwin, key string) { w.disk.kv[key] = "\x09" + w.disk.kv[key][1:] },
	}
	apply := func(b *testBroker, c command.Command) error {
		entry := command.AppendRecord(command.AppendEntry(nil, b.m.Clocks()), b.record(1, c))
		_, err := b.paging.m.Apply(b.index+1, entry, b.paging.disk, nil)
		return err
	}
	uses := map[string]func(p *peer) error{
		"delivery": func(p *peer) error {
			return apply(p.testBroker, &command.Allow{Conn: p.id, Link: 1, Messages: 1, Bytes: 1})
		},
		"check of a command": func(p *peer) error {
			c := p.move("q", "other", true, nil)
			c.User = "alice"
			return apply(p.testBroker, c)
		},
		"browser": func(p *peer) error {
			if list, _, _, more, _ := p.paging.m.Browse(nil, "q", 0, 0, 10, nil); len(list) > 0 || !more {
				t.Errorf("a browser got %d messages, more: %v", len(list), more)
			}
			return p.paging.m.Trim()
		},
	}
	for fault, corrupt := range faults {
		for name, use := range uses {
			p := withQuotas(t, command.Quotas{StoredBytes: 1 << 30})
			p.recording, p.noTwin = nil, true
			p.queues("other")
			p.stock("q", 3*chunkSize)
			p.receiver(1, "q", 0)
			p.restartPagingTwin()
			corrupt(p.paging, string(keys.AppendNumbered(nil, testGroup, keys.Message, p.m.addresses.byName["q"].inc, 5)))
			if err := use(p); !errors.Is(err, ErrPageIn) {
				t.Errorf("%s, %s: %v", fault, name, err)
			}
		}
	}
}
