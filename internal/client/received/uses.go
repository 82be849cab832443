package received

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"sync"
)

// ErrLoosePart refuses a further part of a received message that is not committed together with the first. Another
// attempt could begin with another part, which the address would take for a repeat of the first.
var ErrLoosePart = errors.New("oncemq: another message with this received ID has gone to that address: " +
	"give each part a DuplicateID of its own, or send all in one transaction of the broker, " +
	"or through an outbox in an inbox's function")

// Uses records what a program has done with the ID of one delivery, so that different messages do not share it. It must
// not refer to the message, which would then never be garbage.
type Uses struct {
	place Place

	mu       sync.Mutex
	sentTo   map[string]bool // see WorkSentTo
	onTxSend func()          // see OnTxSend
	owed     []string        // see OweSends
	whyOwed  error
	working  string              // while an inbox's function runs, the note of its inbox's row
	recorded []string            // the notes of rows in the program's transactions, which it may have rolled back
	sent     map[string][]digest // by address, the content of each part
	counts   map[batch]int       // how many parts a transaction has
	rows     []*Row
	calls    int    // of inboxes
	caller   any    // that of the last call
	key      string // see UnwatchedWork

	running, lastRecorded *Work // that of working, and of the last of recorded
}

type digest = [sha256.Size]byte

type batch struct {
	tx      any
	address string
}

// NewUses returns the Uses of a delivery from that place.
func NewUses(place Place) *Uses { return &Uses{place: place} }

// Place returns where the delivery comes from.
func (u *Uses) Place() Place { return u.place }

// CountInboxCall notes that an inbox is asked to handle the delivery, and returns the number of that call. It stays
// the same while a caller other than nil does, so that work has one name however often the program tries it.
func (u *Uses) CountInboxCall(caller any) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	if caller == nil || caller != u.caller {
		u.caller = caller
		u.calls++
	}
	return u.calls
}

// NoteWorking notes that an inbox's function runs for the row with that RowNote, or with "" that it has ended.
func (u *Uses) NoteWorking(note string, w *Work) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.working, u.running = note, w
}

// NoteTxSend notes a send to that address in the transaction that consumes the message. u may be nil.
func (u *Uses) NoteTxSend(address string) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.working != "":
		if u.sentTo == nil {
			u.sentTo = map[string]bool{}
		}
		u.sentTo[HashName(NameOf(address))] = true
	case len(u.owed) > 0:
		answered := HashName(NameOf(address))
		u.owed = slices.DeleteFunc(u.owed, func(owed string) bool { return owed == answered })
	}
	if u.onTxSend != nil {
		u.onTxSend()
	}
}

// OnTxSend makes each further such send call f, which must not use u. u may be nil.
func (u *Uses) OnTxSend(f func()) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.onTxSend = f
}

// OweSends notes that the message must be rejected for that reason, unless its handler makes further such sends,
// outside any inbox's function, to all the addresses. Those are from WorkSentTo of an earlier delivery.
func (u *Uses) OweSends(addresses []string, reason error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.owed = append(u.owed, addresses...)
	u.whyOwed = reason
}

// Owed returns the reason of OweSends if a send is still missing, and otherwise nil. u may be nil.
func (u *Uses) Owed() error {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.owed) == 0 {
		return nil
	}
	return u.whyOwed
}

// WorkSentTo returns the HashName of each address to which an inbox's function has made such a send.
func (u *Uses) WorkSentTo() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Sorted(maps.Keys(u.sentTo))
}

// NoteRecorded notes that the row with that RowNote is in a transaction of the program. u may be nil.
func (u *Uses) NoteRecorded(note string, w *Work) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.recorded = append(u.recorded, note)
	u.lastRecorded = w
}

// Work returns the work of the inbox's function that runs, and the latest that was recorded. u may be nil.
func (u *Uses) Work() (running, recorded *Work) {
	if u == nil {
		return nil, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.running, u.lastRecorded
}

// Undo takes back a call of Send.
type Undo func()

// Do calls undo, unless it is nil.
func (undo Undo) Do() {
	if undo != nil {
		undo()
	}
}

// Send completes s with what the program has done so far, and notes that the message goes on with that content. It
// returns the result of Decide, with the message's lineage. tx is the ID of the send's transaction, or nil. Call undo
// if the message turns out not to be stored.
//
// The parts of a transaction are numbered. So a repeat of that transaction has the same IDs, in whatever order it sends
// the parts.
func (u *Uses) Send(s Sending, content []byte, tx any) (onward Onward, undo Undo, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	b, sum := batch{tx, NameOf(s.To)}, sha256.Sum256(content)
	s.Part = u.counts[b]
	inOutbox := s.Part == 0 && len(u.rivals(b.address, sum)) > 0
	s.Loose = inOutbox || u.sentOther(b.address, s.Part, sum)
	onward, err = u.decide(s)
	if s.Loose {
		return onward, nil, err
	}
	notes := cmp.Or(onward.Notes, u.place.Notes)
	switch {
	case onward.ID == s.ID:
	case tx != nil && len(u.sentTo) > 0:
		onward.Notes = u.running.Sends(onward.ID, false, notes)
	case u.running != nil:
		// The message outlives a failed attempt. So it is never skipped, and only this queue may refuse it.
		onward.Notes = u.running.sendsAs("", onward.ID, true, notes)
	}
	return onward, u.countPart(b, sum), nil
}

// decide is called with mu held.
func (u *Uses) decide(s Sending) (Onward, error) {
	s.Place = u.place
	s.Working = u.working
	s.Recorded = u.recorded
	return Decide(s)
}

// sentOther reports whether that part has gone to the address with other content. Called with mu held.
func (u *Uses) sentOther(address string, part int, content digest) bool {
	sent := u.sent[address]
	return part < len(sent) && sent[part] != content
}

// countPart is called with mu held.
func (u *Uses) countPart(b batch, content digest) Undo {
	if u.sent == nil {
		u.sent = map[string][]digest{}
		u.counts = map[batch]int{}
	}
	n := u.counts[b]
	isNew := n >= len(u.sent[b.address])
	if isNew {
		u.sent[b.address] = append(u.sent[b.address], content)
	}
	if b.tx != nil {
		u.counts[b]++
	}
	return func() { u.undo(b, n, isNew) }
}

func (u *Uses) undo(b batch, n int, wasNew bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.counts[b] = min(n, u.counts[b])
	if sent := u.sent[b.address]; wasNew && n < len(sent) {
		u.sent[b.address] = sent[:n]
	}
}

// NotesFor returns the notes for a message to which the program itself has given this delivery's ID.
func (u *Uses) NotesFor(id string) Notes {
	u.mu.Lock()
	defer u.mu.Unlock()
	onward, _ := u.decide(Sending{ID: id, Kept: true}) // a kept ID is never refused
	return onward.Notes
}
