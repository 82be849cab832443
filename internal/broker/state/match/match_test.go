package match

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/message/selector"
)

func keyOf(t *testing.T, name string, value int) Key {
	t.Helper()
	return parsedKey(t, fmt.Sprint(name, " = ", value))
}

func parsedKey(t *testing.T, text string) Key {
	t.Helper()
	s, err := selector.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return KeyOf(s)
}

// withK returns a message whose property k has a value below 2^24.
func withK(k int) *selector.Message {
	return &selector.Message{ApplicationProperties: []byte{
		0, 0x53, 0x74, 0xc1, 9, 2, 0xa1, 1, 'k', 0x71, 0, byte(k >> 16), byte(k >> 8), byte(k),
	}}
}

func TestIndexFindsWhatAScanFinds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	x := NewIndex(keyOf(t, "k", 0))
	values := make([]int, 3*segmentSize) // 0 if there is no message
	for range 20_000 {
		if seq := r.IntN(len(values)); values[seq] == 0 {
			values[seq] = 1 + r.IntN(200)
			x.Add(uint64(seq), withK(values[seq]))
		} else {
			x.Remove(uint64(seq), withK(values[seq]))
			values[seq] = 0
		}
		k, from := 1+r.IntN(200), r.IntN(len(values))
		key, other := keyOf(t, "k", k), k
		if r.IntN(2) == 0 {
			other = 1 + r.IntN(200)
			key = parsedKey(t, fmt.Sprintf("k IN (%d, %d)", k, other))
		}
		to := from + r.IntN(len(values)-from+1)
		want := to
		if i := slices.IndexFunc(values[from:to], func(v int) bool { return v == k || v == other }); i >= 0 {
			want = from + i
		}
		if got, _ := x.Next(key.Hashes, uint64(from), uint64(to)); got != uint64(want) {
			t.Fatalf("k = %d or %d in [%d, %d): got %d, want %d", k, other, from, to, got, want)
		}
	}
}

func TestIndexTakesFewBytesAndCountsThem(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	const messages = 200_000
	x, before := NewIndex(keyOf(t, "k", 0)), heap()
	for n := range messages {
		x.Add(uint64(n), withK(n))
	}
	if taken := heap() - before; taken > 5*messages {
		t.Errorf("%d messages take %d bytes", messages, taken)
	}
	for n := range messages {
		if n%4 != 0 {
			x.Remove(uint64(n), withK(n))
		}
	}
	if taken := heap() - before; taken > int64(x.Cost()) {
		t.Errorf("%d bytes are taken, and %d counted", taken, x.Cost())
	}
	runtime.KeepAlive(x)
}

func TestTableOffersAListOnceForEachOfItsValues(t *testing.T) {
	var table Table[string]
	want := func(k int, owners ...string) {
		t.Helper()
		if got := table.AppendCandidates(nil, withK(k)); !slices.Equal(got, owners) {
			t.Errorf("k = %d: got %q, want %q", k, got, owners)
		}
	}
	list := parsedKey(t, "k IN (1, 1.0, 2)")
	table.Add(list, "list")
	table.Add(keyOf(t, "k", 2), "two")
	want(1, "list")
	want(2, "list", "two")
	want(3)
	table.Remove(list, "list")
	want(1)
	want(2, "two")
}

func TestTableBoundsTheWorkOfALookup(t *testing.T) {
	var table Table[int]
	for n := range maxPerKey + 1 {
		if added := table.Add(keyOf(t, "k", 1), n); added != (n < maxPerKey) {
			t.Fatalf("owner %d: added is %v", n, added)
		}
	}
	if table.Add(parsedKey(t, "k IN (0, 1, 2)"), 0) || len(table.AppendCandidates(nil, withK(2))) > 0 {
		t.Error("a list was added although one of its values has too many owners")
	}
	for n := 1; n <= maxShapes; n++ {
		if added := table.Add(keyOf(t, fmt.Sprint("k", n), 1), -n); added != (n < maxShapes) {
			t.Fatalf("field %d: added is %v", n, added)
		}
	}
	table.Remove(keyOf(t, "k1", 1), -1)
	if !table.Add(keyOf(t, "other", 1), -1) {
		t.Error("the place of an unused field is not free again")
	}
	if got := table.AppendCandidates(nil, withK(1)); len(got) != maxPerKey {
		t.Errorf("%d candidates, want %d", len(got), maxPerKey)
	}
}
