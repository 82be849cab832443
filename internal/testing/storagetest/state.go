package storagetest

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// State is the interface that RunState tests. [kv.State] documents the methods.
type State = replica.State

// RunState runs the suite.
func RunState(t *testing.T, start func(t *testing.T) Disk[State]) {
	for _, c := range []struct {
		name string
		test func(t *testing.T, d Disk[State])
	}{
		{"Reads", suiteReads},
		{"Durable", suiteDurable},
		{"History", suiteHistory},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, start(t)) })
	}
}

func suiteReads(t *testing.T, d Disk[State]) {
	s, b := d.Open(), new(kv.Batch)
	for _, k := range []string{"a", "ab", "abc", "b", "\xff\xfe"} {
		b.Put([]byte(k), []byte("value of "+k))
	}
	if err := s.Apply(b, 1); err != nil || !b.Empty() {
		t.Fatalf("apply: %v; the batch is empty: %v", err, b.Empty())
	}
	if v, ok, err := s.Get([]byte("ab"), []byte("> ")); string(v) != "> value of ab" || !ok || err != nil {
		t.Errorf("get: %q %v %v", v, ok, err)
	}
	if v, ok, err := s.Get([]byte("abd"), nil); len(v) != 0 || ok || err != nil {
		t.Errorf("get of nothing: %q %v %v", v, ok, err)
	}
	for _, c := range []struct {
		start, end string
		limit      int
		want       string
	}{{"a", "b", 9, "a ab abc "}, {"a", "b", 2, "a ab "}, {"ab", "\xff\xfe", 9, "ab abc b "}, {"b", "\xff\xff", 9, "b \xff\xfe "}, {"c", "d", 9, ""}} {
		got := ""
		err := s.IterateRange([]byte(c.start), []byte(c.end), func(k, v []byte) bool {
			if string(v) != "value of "+string(k) {
				t.Errorf("%q has the value %q", k, v)
			}
			got += string(k) + " "
			c.limit--
			return c.limit > 0
		})
		if err != nil || got != c.want {
			t.Errorf("from %q to %q: %q, %v", c.start, c.end, got, err)
		}
	}
	s.Close()
}

// suiteDurable checks that the durable index catches up with the applied index only at a flush.
func suiteDurable(t *testing.T, d Disk[State]) {
	s := d.Open()
	check := func(applied, durable uint64) {
		t.Helper()
		got, err := s.DurableIndex()
		if err != nil || got != durable || s.AppliedIndex() != applied {
			t.Errorf("applied %d, durable %d, %v; want %d, %d", s.AppliedIndex(), got, err, applied, durable)
		}
	}
	check(0, 0)
	for _, step := range []func() error{func() error { return s.Apply(nil, 7) }, s.Flush, func() error { return s.Apply(nil, 9) }} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	check(9, 7)
	func() {
		defer func() {
			if recover() == nil {
				t.Error("an applied index that goes back was accepted")
			}
		}()
		s.Apply(nil, 9)
	}()
	s.Close()
	s = d.Open() // changes after the last flush may be lost
	if a := s.AppliedIndex(); a < 7 || a > 9 {
		t.Errorf("reopened at %d", a)
	}
	s.Close()
}

// suiteHistory checks that reads return the latest values, and that a crash leaves exactly the state of one
// applied index, at or above the durable one [6.1, 6.2].
func suiteHistory(t *testing.T, d Disk[State]) {
	rng := rand.New(rand.NewPCG(2, 2))
	versions := []map[string]string{{}}
	lost := 0
	for restart := range uint64(20) {
		s, b := d.Open(), new(kv.Batch)
		at := s.AppliedIndex()
		if at >= uint64(len(versions)) {
			t.Fatalf("restart %d: applied index %d of %d", restart, at, len(versions)-1)
		}
		lost += len(versions) - 1 - int(at)
		versions = versions[:at+1]
		wantContents(t, s, versions[at])
		for range rng.IntN(60) {
			now := maps.Clone(versions[len(versions)-1])
			for range rng.IntN(5) {
				change(rng, b, now)
			}
			versions = append(versions, now)
			if err := s.Apply(b, uint64(len(versions)-1)); err != nil {
				t.Fatal(err)
			}
			if rng.IntN(40) == 0 {
				if err := s.Flush(); err != nil {
					t.Fatal(err)
				}
			}
		}
		wantContents(t, s, versions[len(versions)-1])
		durable, err := s.DurableIndex()
		if err != nil {
			t.Fatal(err)
		}
		d.Crash(restart)
		s = d.Open()
		if at := s.AppliedIndex(); at < durable {
			t.Fatalf("restart %d: durable index %d, after a crash applied index %d", restart, durable, at)
		}
		s.Close()
	}
	if lost == 0 {
		t.Error("too little coverage: no crash has lost anything")
	}
}

// change makes one random change in both the batch and the model.
func change(rng *rand.Rand, b *kv.Batch, now map[string]string) {
	k := fmt.Sprintf("\x00\x00%03d", rng.IntN(200))
	v := fmt.Sprint(rng.Uint64())
	switch n := rng.IntN(20); {
	case n == 0:
		end := fmt.Sprintf("\x00\x00%03d", rng.IntN(200))
		b.DeleteRange([]byte(min(k, end)), []byte(max(k, end)))
		maps.DeleteFunc(now, func(key, _ string) bool { return key >= min(k, end) && key < max(k, end) })
	case n < 6:
		b.Delete([]byte(k))
		delete(now, k)
	case n < 12 && now[k] == "":
		b.Insert([]byte(k), []byte(v))
		now[k] = v
	default:
		b.Put([]byte(k), []byte(v))
		now[k] = v
	}
}

// wantContents fails the test unless the state holds exactly want.
func wantContents(t *testing.T, s State, want map[string]string) {
	t.Helper()
	var keys []string
	err := s.IterateRange([]byte{0, 0}, []byte{0, 1}, func(k, v []byte) bool {
		keys = append(keys, string(k))
		if want[string(k)] != string(v) {
			t.Errorf("%q has the value %q, want %q", k, v, want[string(k)])
		}
		return true
	})
	if err != nil || !slices.Equal(keys, slices.Sorted(maps.Keys(want))) {
		t.Fatalf("applied index %d: %d keys, want %d; %v", s.AppliedIndex(), len(keys), len(want), err)
	}
	for k, v := range want {
		if got, ok, err := s.Get([]byte(k), nil); !ok || err != nil || !bytes.Equal(got, []byte(v)) {
			t.Fatalf("%q: %q %v %v", k, got, ok, err)
		}
	}
}
