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
// vary, through the replica's own pauses and the nodes' ticks. Both come from the seed, and no two ticks are equal.
func init() { rand.Reader = constant{} }
