package state

import (
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const fastChaosSeeds = 8

var (
	chaosFrom  = flag.Uint64("chaos.seed", 0, "the first seed of TestChaos")
	chaosSeeds = flag.Uint64("chaos.seeds", testkit.ByForm[uint64](fastChaosSeeds, 200), "how many seeds it runs")
	chaosFor   = flag.Duration("chaos.for", 0, "how long it runs, in place of a number of seeds")
	chaosTrace = flag.Bool("chaos.trace", false, "print its commands, and run all checks after every entry")
)

// seedBytes is how many random bytes a seed uses, which is enough for a few hundred entries.
const seedBytes = 12_000

// TestChaos is the package's most important test. After any sequence of commands, the invariants hold, and a
// machine that is loaded from the stored keys is equal to the original and behaves the same.
func TestChaos(t *testing.T) {
	var seeds, entries, failed, cutShort uint64
	everyEntry := uint64(4)
	if *chaosFor == 0 && *chaosSeeds == fastChaosSeeds {
		everyEntry = 1
	}
	for start := time.Now(); time.Since(start) < *chaosFor || *chaosFor == 0 && seeds < *chaosSeeds; seeds++ {
		seed := *chaosFrom + seeds
		c := newChaos(t, randomBytes(seed, seedBytes), nil)
		// Checking every entry costs ten times as much, so only a few seeds do, among them the first.
		if seed%400 < everyEntry && !c.deep {
			c.checkEvery = 1
		}
		if err := c.play(); err != nil {
			failed++
			t.Errorf("-chaos.seed %d, entry %d, level %d: %v", seed, c.index, c.m.cluster.level.number, err)
		}
		if c.cutShort {
			cutShort++
		}
		entries += c.index
	}
	t.Logf("%d seeds from %d on, %d entries: %d failed, %d ended at a known fault of a released level",
		seeds, *chaosFrom, entries, failed, cutShort)
}

func randomBytes(seed uint64, n int) (data []byte) {
	for r := rand.NewPCG(seed, 1); len(data) < n; {
		data = binary.BigEndian.AppendUint64(data, r.Uint64())
	}
	return data
}

// panicking turns a test's failure into a panic, so that it ends only one seed.
type panicking struct{ testing.TB }

type chaosFailure struct{ error }

func (panicking) Helper()                           {}
func (p panicking) Fatal(args ...any)               { p.Fatalf("%s", fmt.Sprint(args...)) }
func (panicking) Fatalf(format string, args ...any) { panic(chaosFailure{fmt.Errorf(format, args...)}) }

// play uses up the bytes and empties the broker. It returns the first failure or panic.
func (c *chaos) play() (err error) {
	c.TB = panicking{c.TB}
	defer func() {
		switch problem := recover().(type) {
		case nil:
		case knownFault:
			c.cutShort = true
		case chaosFailure:
			err = problem.error
		default:
			err = fmt.Errorf("panic: %v\n%s", problem, debug.Stack())
		}
	}()
	c.observe = c.stopAtKnownFault
	for len(c.bytes) > 0 {
		c.step()
		c.browses()
		c.m.Problems(c.wall) // monitoring must cope with every state
	}
	c.finishUp()
	return nil
}

func TestChaosGeneratesEveryCommandAndSetting(t *testing.T) {
	for _, kind := range command.Kinds() {
		generates := func(g generator) bool { return g.kind == kind }
		if !slices.ContainsFunc(generators, generates) && kind != command.KindPart { // see proposeInParts
			t.Errorf("%s needs a generator in chaos_client_test.go or chaos_operator_test.go", kind.Name())
		}
	}
	c := newChaos(t, nil, nil)
	for _, info := range command.Settings {
		c.policyValue(info)
	}
}

// Every command, every field of a command and every policy setting must get past its check in some seed.
func TestChaosLeavesNothingOut(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const deepPaging = "a backlog with ten chunks paged out"
	missing := map[string]bool{deepPaging: true}
	for _, kind := range command.Kinds() {
		if kind != command.KindPart { // it has no handler; TestRecord finds it in the log
			maps.Copy(missing, usesOf(command.New(kind)))
		}
	}
	for seed := uint64(0); len(missing) > 0; seed++ {
		if seed == 3000 {
			t.Fatalf("the generators in chaos_*_test.go never get these accepted: %q", sortedKeys(missing))
		}
		c := newChaos(t, randomBytes(seed, seedBytes), nil)
		c.checkEvery = 0
		for kind, h := range c.m.handlers {
			c.m.handlers[kind].change = func(x command.Command, p *plan) {
				for name, used := range usesOf(x) {
					if used {
						delete(missing, name)
					}
				}
				h.change(x, p)
			}
		}
		for len(c.bytes) > 0 {
			c.step()
		}
		if c.deep {
			c.restartPagingTwin()
			if c.paging.m.pagedChunks() >= 10 {
				delete(missing, deepPaging)
			}
		}
	}
}

// usesOf names a command's type, its fields and its possible settings, and reports for each whether x uses it.
func usesOf(x command.Command) map[string]bool {
	v := reflect.ValueOf(x).Elem()
	uses := map[string]bool{v.Type().Name(): true}
	for field, value := range v.Fields() {
		uses[v.Type().Name()+"."+field.Name] = !value.IsZero() && (value.Kind() != reflect.Slice || value.Len() > 0)
	}
	if put, ok := x.(*command.PolicyPut); ok {
		for _, info := range command.Settings {
			uses[info.Name] = false
		}
		for _, value := range put.Values {
			uses[value.Setting.Info().Name] = value.Number != 0 || value.Text != ""
		}
	}
	return uses
}

func FuzzCommands(f *testing.F) {
	for seed := range testkit.ByForm[uint64](5, 20) {
		f.Add(randomBytes(seed, 400))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c := newChaos(t, data[:min(len(data), 1000)], nil)
		c.checkEvery = 1
		if err := c.play(); err != nil {
			t.Fatal(err)
		}
	})
}

// FuzzApply checks that arbitrary bytes as an entry never cause a panic.
func FuzzApply(f *testing.F) {
	b := newBroker(f)
	p := b.connect(1, "p")
	f.Add(command.AppendRecord(command.AppendEntry(nil, command.EntryHeader{}), b.record(1, &command.Allow{Conn: p.id, Link: 1})))
	f.Add(command.AppendRecord(command.AppendEntry(nil, command.EntryHeader{}), command.Record{Body: command.Append(nil, &command.NodeUp{Node: 1})}))
	f.Fuzz(func(t *testing.T, entry []byte) {
		b := newBroker(t)
		p := b.connect(1, "p")
		p.receiver(1, "q", 3)
		p.send("q", "a")
		if _, err := b.m.Apply(100, entry, b.disk, nil); err != nil {
			return
		}
		if err := b.m.verify(); err != nil {
			t.Fatal(err)
		}
	})
}
