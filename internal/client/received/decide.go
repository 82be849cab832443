package received

import (
	"fmt"
	"slices"
	"strings"
)

// Sending is all that decides the identity of a received message which a program sends on.
type Sending struct {
	// ID is the ID that it was received with, and Place is where.
	ID    string
	Place Place
	// Working is the RowNote of the inbox whose function runs, or empty.
	Working string
	// Recorded has the RowNote of each row in a transaction of the program, which it may have rolled back.
	Recorded []string
	// To is the address that it goes to, and Named the one in its own field To.
	To, Named string
	// Part is the number of earlier messages with this ID and address in the same transaction.
	Part int
	// Loose is set if the program has already sent different content to that address with this ID, and not in this
	// transaction. The two parts then cannot be numbered in a way that a redelivery would repeat.
	Loose bool
	// Checked is set if ID is a duplicate ID, which the broker checks.
	Checked bool
	// Outbox is set if it goes through an outbox, and Kept if the program has made the ID its own.
	Outbox, Kept bool
}

// Onward says how a received message goes on.
type Onward struct {
	// ID is its ID at the next address. If that is empty, an outbox must give it a new one, and after any other send
	// an inbox must refuse it.
	ID string
	// Notes replace those that it has, unless they are empty.
	Notes Notes
	// Readdress is set if an inbox would take the old value of its field To for the address of this send.
	Readdress bool
}

// Decide is the rule of docs/reference/identity.md. It is a pure function, whose error is ErrLoosePart. The clients of
// all languages are tested with the examples in testdata/identity.json.
func Decide(s Sending) (Onward, error) {
	p := s.Place
	goesBack := p.includes(s.To)
	// An inbox has recorded the ID, or would take the message for a repeat when it returns to its queue.
	idIsSpent := s.Working != "" || len(s.Recorded) > 0 || p.isQueueOf(s.To)
	brokerWouldSkip := s.Outbox || (s.Checked && !goesBack)
	onward := Onward{Readdress: s.Named != "" && NameOf(s.Named) == p.Address && !goesBack}
	switch {
	case s.Kept: // for example, after KeepID
		return Onward{ID: s.ID, Notes: s.notesForReturn()}, nil
	case s.Outbox && idIsSpent: // an inbox's function writes the received order to an outbox
		return Onward{}, nil
	case s.Loose && brokerWouldSkip: // two items of an order go out with its duplicate ID, without a transaction
		return Onward{}, ErrLoosePart
	case s.Loose: // likewise with a message ID: the broker stores both, so only an inbox has to refuse the second
	case s.Working != "" && (s.Part > 0 || !goesBack):
		// An inbox's function passes the order on, which is new work. It must get the same ID after any client has
		// postponed the message, so neither the position nor a retry queue counts. If two queues expire one ID into
		// this one, the inbox refuses the second.
		own, _, _ := strings.Cut(s.ID+p.suffix(s.ID), p.expiryMark())
		onward.ID = Hash(fmt.Sprintf("%s %s %d", own, p.Here, s.Part), 32)
	case s.Part > 0: // a transaction sends the second item of an order to the address of the first
		// The position keeps apart the parts of a message that came back.
		onward.ID = Hash(fmt.Sprintf("%s %s %d %d", s.ID, p.First, p.Position, s.Part), 32)
	case goesBack: // an order is sent to its own queue again, to be retried later
		onward.ID = s.ID
		onward.Notes = s.notesForReturn()
	default: // an order moves on to the next queue
		onward.ID = s.ID + p.suffix(s.ID)
		onward.Notes = p.Notes.with([]string{suffixPrefix(onward.ID, p.Here)})
	}
	return onward, nil
}

// notesForReturn returns the notes of a message that may come back with the same ID.
func (s Sending) notesForReturn() Notes {
	suffix := suffixPrefix(s.ID, s.Place.Here) + s.Place.suffix(s.ID)
	return s.Place.Notes.with(slices.Concat(s.Recorded, strings.Fields(s.Working), []string{suffix}))
}

// includes reports whether the message was sent to the address, or has been in it.
func (p Place) includes(address string) bool {
	return slices.Contains([]string{p.Address, NameOf(p.First), NameOf(p.Here)}, NameOf(address))
}

// isQueueOf reports whether the message was received from the address or its default dead-letter queue.
func (p Place) isQueueOf(address string) bool {
	source, target := NameOf(p.Here), NameOf(address)
	return source == target || source == "DLQ."+target
}

// suffix returns what keeps an ID apart, at the next address, from those of the other sources of this queue.
func (p Place) suffix(id string) string {
	var suffix string
	noted, wasHere := p.Notes.cut(suffixPrefix(id, p.Here))
	switch {
	case p.Address == "" && isWildcard(p.First): // the message does not name its topic
		return onwardMark + HashName(fmt.Sprint(p.First, " ", p.Position))
	case p.Address != "" && p.Address != NameOf(p.First) && p.Address != NameOf(p.Here): // a wildcard or a route
		suffix = onwardMark + HashName(p.Address)
	case wasHere:
		return noted
	}
	switch {
	case p.First == p.Here, p.Here == "DLQ."+p.First, p.Address == p.Here:
		return suffix
	case p.Expired:
		return suffix + p.expiryMark() + HashName(p.First)
	}
	return suffix + onwardMark + HashName(p.First)
}

// expiryMark starts the suffix for a queue whose messages expire into this one.
func (p Place) expiryMark() string { return onwardMark + HashName(p.Here) + "-" }
