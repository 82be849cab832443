package sim

import "crypto/rand"

// constant is a source of random bytes that returns only zeros.
type constant struct{}

func (constant) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

// Raft takes its election time-outs from crypto/rand.Reader, which all simulations in a process share. A
// constant source makes each of them repeatable. Raft then always uses its shortest time-out. Elections still
// vary, through the simulated ticks and the replica's own pauses, which come from the seed.
func init() { rand.Reader = constant{} }
