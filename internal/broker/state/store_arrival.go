package state

// birth says when a message entered its address. Within that entry it is birthFresh and the message's place in
// dirty.created + 1. Afterwards it is a clusterState.second in birthSeconds, perhaps with birthStored. The two share a
// field because the memory that a message counts for is fixed by the feature level.
type birth uint32

const (
	birthFresh birth = 1 << 31
	// birthStored means that the message's record has the second, which is so from feature level 4 on. Otherwise the
	// second is this node's estimate, no earlier than its start, and must never be written.
	birthStored  birth = 1 << 30
	birthSeconds       = birthStored - 1
)

// arrivalRun is how many neighbours share one arrival time while their chunk is paged out.
const arrivalRun = 8

// fresh is the message's place in dirty.created + 1 if the current entry created it, and otherwise 0.
func (p *message) fresh() uint32 {
	if p.birth&birthFresh == 0 {
		return 0
	}
	return uint32(p.birth &^ birthFresh)
}

func (b birth) stored() bool   { return b&birthStored != 0 }
func (b birth) second() uint32 { return uint32(b & birthSeconds) }

// or returns b if it is stored, and otherwise an estimate of that second.
func (b birth) or(second uint32) birth {
	if b.stored() {
		return b
	}
	return birth(second) & birthSeconds
}
