package rescue

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
)

type mapKeys struct {
	noKeys
	values map[string]string
}

func (m mapKeys) Get(key, dst []byte) ([]byte, bool, error) {
	value, ok := m.values[string(key)]
	return append(dst, value...), ok, nil
}

func TestOverlayReadsLikeAChangedCopy(t *testing.T) {
	const alphabet = "abcdefgh"
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func() string { return string(alphabet[random.IntN(len(alphabet))]) }
		want := map[string]string{"a": "old", "c": "old", "d": "old", "g": "old"}
		o := newOverlay(mapKeys{values: maps.Clone(want)}, true)
		for step := range 40 {
			key, value := pick(), fmt.Sprint(step)
			switch action := random.IntN(5); {
			case action == 0:
				end := pick()
				o.DeleteRange([]byte(key), []byte(end))
				maps.DeleteFunc(want, func(k, _ string) bool { return key <= k && k < end })
			case action == 1:
				o.Delete([]byte(key))
				delete(want, key)
			case action == 2 || want[key] != "":
				o.Put([]byte(key), []byte(value))
				want[key] = value
			default:
				o.Insert([]byte(key), []byte(value))
				want[key] = value
			}
			for _, k := range []byte(alphabet) {
				got, ok, _ := o.Get([]byte{k}, nil)
				if value, exists := want[string(k)]; string(got) != value || ok != exists {
					t.Fatalf("seed %d, step %d: %c is %q, want %q", seed, step, k, got, value)
				}
			}
		}
	}
}
