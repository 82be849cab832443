package state

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/testing/testkit"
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
	m, err := LoadPaged(testGroup, d.records(testGroup), Paging{d, 4 << 10})
	if err != nil {
		b.Fatal(err)
	}
	b.noTwin, b.paging = true, &pagingTwin{m, d}
}

// follow applies an entry that b's machine has already applied, and compares the results.
func (w *pagingTwin) follow(b *testBroker, apply func(*Machine, Changes) ([]command.Effect, error),
	want []command.Effect,
) {
	b.Helper()
	b.shareLimits(w.m)
	w.disk.log, w.disk.quiet = nil, b.disk.quiet
	effects, err := apply(w.m, w.disk)
	if err != nil {
		b.Fatalf("entry %d with paging: %v", b.index, err)
	}
	b.trim(w.m)
	if !slices.Equal(w.disk.log, b.disk.log) {
		b.Fatalf("entry %d: changes differ\nwith paging: %q\nwithout: %q", b.index, w.disk.log, b.disk.log)
	}
	show := func(m *Machine) []any {
		return []any{m.Digest(), m.entry.steps, m.meter.memoryUsed(), m.Jobs(), m.Queues()}
	}
	if !reflect.DeepEqual(show(w.m), show(b.m)) || !sameEffects(want, effects) {
		b.Fatalf("entry %d: digest, steps, bytes, jobs, queues or effects differ\nwith paging: %+v\n%+v\nwithout: %+v\n%+v",
			b.index, show(w.m), effects, show(b.m), want)
	}
}

func TestBudgetCountsOnlySummariesOfDeepBacklog(t *testing.T) {
	testkit.Slow(t)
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
		"read error": func(w *pagingTwin, _ string) { w.m.store.disk.Source = brokenSource{} },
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
