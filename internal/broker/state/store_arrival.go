package state

// arrivalTime records when a message entered its address: a clusterState.second in the bits arrivalSeconds,
// possibly with arrivalStored. During the entry that creates the message, it holds arrivalNew and the message's
// index in dirty.created + 1 instead. The two uses share a field because the feature level fixes a message's
// memory cost.
type arrivalTime uint32

const (
	arrivalNew arrivalTime = 1 << 31
	// arrivalStored is set if the time is in the message's record, as it is from feature level 4 on. Otherwise
	// the time is this node's estimate, no earlier than its start, and must never be written.
	arrivalStored  arrivalTime = 1 << 30
	arrivalSeconds             = arrivalStored - 1
)

// arrivalRun is how many consecutive messages share one arrival time while their chunk is paged out.
const arrivalRun = 8

// created returns the message's index in dirty.created + 1 if the current entry created it, and otherwise 0.
func (p *message) created() uint32 {
	if p.arrival&arrivalNew == 0 {
		return 0
	}
	return uint32(p.arrival &^ arrivalNew)
}

func (b arrivalTime) stored() bool   { return b&arrivalStored != 0 }
func (b arrivalTime) second() uint32 { return uint32(b & arrivalSeconds) }

// or returns b if it is stored, and otherwise the given second as an estimate.
func (b arrivalTime) or(second uint32) arrivalTime {
	if b.stored() {
		return b
	}
	return arrivalTime(second) & arrivalSeconds
}
