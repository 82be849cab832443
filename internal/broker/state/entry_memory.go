package state

import "math"

// All that an entry creates stays in memory until the entry is stored. Its own messages are limited by its size, but
// wildcards, routes, dead letters and histories copy them. From feature level 7, an entry therefore counts the memory
// of its copies. docs/internals/memory.md gives the rules. A message's head is everything before its body.

// These estimate, in bytes, the peak memory of a node on the way from the log to the disk. They decide which sends are
// refused, so changing one needs a new feature level.
const (
	sendPeak       = 320  // of a transaction's send, besides its bytes
	settlementPeak = 1024 // of a transaction's settlement, with its connection's record of the delivery
	copyPeak       = 288  // of a copy, besides its head
	extraPeak      = 128  // of a copy's overlay, besides its bytes, or of its timer or payer
	deliveryPeak   = 192  // of a delivery or skip marker in a topic
	// sentTimes is how often a sent message is in memory: in its connection, its node's proposal, and the joined command.
	sentTimes = 3
	// headTimes is how often a head is in memory unless it is shared: in the state, its changes, and the store's batch.
	headTimes = 3
	// idlePeak and an eighth of a node's memory are for its code, its store and its other connections.
	idlePeak = 24 << 20

	minEntryShare = 8 << 20
	maxEntryShare = 256 << 20
	// maxEntryWrites limits the bytes that one command's copies write, because a batch of the store must stay below 4 GiB.
	maxEntryWrites = 3 << 30
	copyWrites     = 96 // of a copy, besides its head and overlay
)

// weightPerStep is how many bytes of a message's weight cost one more step, where an entry reads or copies it.
const weightPerStep = 512

// entryMemory counts the memory that the current entry takes, in bytes.
type entryMemory struct {
	// capacity is what the smallest node has for the state and the entry together.
	capacity int64
	// used is for the state before the entry, and for the operations of the entry's transactions.
	used int64
	// copies is for the copies that the entry has made, including all that its current command will send.
	copies int64
	// prepaid is the part of copies for the dead letters that the current command has yet to make.
	prepaid int64
	// share is the amount of copies that always fits.
	share int64
}

// unlimitedMemory applies below feature level 7.
var unlimitedMemory = entryMemory{capacity: math.MaxInt64 / 4, share: math.MaxInt64 / 4}

// newEntryMemory starts the count for an entry. budget is half of the smallest node's memory, or 0 if that is unknown.
func newEntryMemory(budget, stateBytes uint64) entryMemory {
	if budget == 0 {
		return unlimitedMemory
	}
	memory := 2 * int64(min(budget, math.MaxInt64/8))
	return entryMemory{
		capacity: memory - memory/8 - idlePeak,
		used:     int64(stateBytes),
		share:    min(max(memory/8, minEntryShare), maxEntryShare),
	}
}

// fits reports whether there is memory for some copies, next to the operations that cause them.
func (em *entryMemory) fits(copies, operations int64) bool {
	return copies <= 2*em.share || em.used+operations+copies <= em.capacity
}

// add counts a command that is about to run. Its dead letters count at once, so that they come before history.
func (em *entryMemory) add(f *footprint) {
	em.used += f.operations
	em.copies += f.copies + f.deadLetters
	em.prepaid = f.deadLetters
}

// addForward counts a message that goes on to another address.
func (em *entryMemory) addForward(peak int64) {
	counted := min(peak, em.prepaid)
	em.prepaid -= counted
	em.copies += peak - counted
}

// hasUsedShare reports whether the entry should leave further commands to later ones.
func (em *entryMemory) hasUsedShare() bool { return em.copies > em.share }

// isExhausted reports whether the entry must make no more copies that it can avoid.
func (em *entryMemory) isExhausted() bool { return !em.fits(em.copies, 0) }

// forwardPeak returns the memory of a dead letter, a record in a history, or another copy of a message that leaves an
// address. head and overlay are sizes. A queue's message frees its own head, but a topic's may stay.
func forwardPeak(from *address, head, overlay int) int64 {
	peak := copyPeak + headTimes*(head+overlay)
	if !from.topic {
		peak -= head
	}
	return int64(peak)
}
