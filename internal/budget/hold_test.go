package budget

import (
	"math/rand/v2"
	"testing"
)

const limit = 64 * Grain

// Clients grow to sizes that nobody knows in advance, and run only when they are woken.
func TestAllClientsFinishWithinTheShareAndOneOverdraft(t *testing.T) {
	const clients, largest = 30, 3 * limit
	for seed := range uint64(200) {
		rng, b := rand.New(rand.NewPCG(seed, 0)), New(Limits{Input: limit})
		var holds [clients]*Hold
		var has, needs [clients]int64
		var asleep [clients]bool
		for i := range holds {
			holds[i] = b.Hold(Input, func() { asleep[i] = false })
			needs[i] = 1 + rng.Int64N(largest)
		}
		for left := clients; left > 0; {
			moved := false
			for _, i := range rng.Perm(clients) {
				if asleep[i] || has[i] >= needs[i] {
					continue
				}
				moved = true
				if has[i] > maxLight+Grain {
					holds[i].Yield()
				}
				next := has[i] + rng.Int64N(4*Grain)
				asleep[i] = !holds[i].Await(next)
				if !asleep[i] {
					has[i] = next
				}
				if used := b.Usage()[Input].Bytes; used > limit*3/2+largest {
					t.Fatalf("seed %d: %d bytes are used", seed, used)
				}
				if has[i] >= needs[i] {
					holds[i].Close()
					left--
				}
			}
			if !moved {
				t.Fatalf("seed %d: %d clients wait for each other", seed, left)
			}
		}
		if got := b.Usage()[Input]; got.Bytes != 0 || got.Waiting != 0 {
			t.Fatalf("seed %d: %+v remains", seed, got)
		}
	}
}

func TestOnlyLightHoldersPassThoseThatWait(t *testing.T) {
	b := New(Limits{Input: limit})
	hold := func() *Hold { return b.Hold(Input, func() {}) }
	overdrawn, first := hold(), hold()
	if !overdrawn.Await(2*limit) || first.Await(2*limit) || !overdrawn.Yield() {
		t.Fatal("there is not exactly one overdraft")
	}
	if hold().Try(limit/2) || !hold().Await(Grain) {
		t.Error("a heavy holder has passed, or a light one has not")
	}
	overdrawn.Close()
	if overdrawn.Await(2*limit) || !first.Await(2*limit) {
		t.Error("the overdraft did not go to the first in line")
	}
}

func TestHeavyHoldersCannotTakeTheRoomOfLightOnes(t *testing.T) {
	for size := int64(maxLight + Grain); size <= limit; size += Grain {
		for _, growth := range []int64{1, 2} { // a protocol's encoding can double a message
			b := New(Limits{Output: limit})
			hold := func() *Hold { return b.Hold(Output, func() {}) }
			for heavy := hold(); heavy.Await(size); heavy = hold() {
				heavy.Set(growth * size)
				heavy.Yield()
			}
			for range 20 {
				light := hold()
				if !light.Await(maxLight) {
					t.Fatalf("a light holder waits behind holders of %d times %d bytes", growth, size)
				}
				light.Close()
			}
		}
	}
}

func TestTryHalfLeavesHalfOfTheShareToOthers(t *testing.T) {
	b := New(Limits{Queued: limit})
	if !b.Hold(Queued, nil).TryHalf(limit/2) || b.Hold(Queued, nil).TryHalf(Grain) || !b.Hold(Queued, nil).Try(limit/2) {
		t.Errorf("%+v", b.Usage()[Queued])
	}
}
