package frontend

import (
	"cmp"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// held is a message that the client has.
type held struct {
	consumer *consumer
	// delivery is nil once the message is gone, and while it is on its way back to the consumer.
	delivery *gateway.Delivery
	number   int64 // its MessageID.BrokerSequence
	// tx is the undecided transaction that has acknowledged it, or nil.
	tx *transaction
	// buffered is set while it takes a place of the prefetch. counted is set once a rollback has counted its failure.
	buffered, counted bool
	gone              bool
}

type messageKey struct {
	address  command.Incarnation
	position uint64
}

func keyOf(d *gateway.Delivery) messageKey {
	e := d.Envelope()
	return messageKey{e.Incarnation, e.Ref.Message}
}

// heldList is a consumer's messages.
type heldList struct {
	// all is ordered by number, and includes some that are gone.
	all             []*held
	count, buffered int
	// seenThrough is the highest number that markSeen has got.
	seenThrough int64
	// returning are those of prepared branches. A rollback puts them back into their queue, although the client
	// delivers them again by itself. expected is the extra credit for getting them back.
	returning map[messageKey]*held
	expected  int
}

func (l *heldList) add(h *held) {
	h.buffered = true
	l.all = append(l.all, h)
	l.count++
	l.buffered++
}

// search returns the index of the first message with at least this number.
func (l *heldList) search(number int64) int {
	at, _ := slices.BinarySearchFunc(l.all, number, func(h *held, n int64) int { return cmp.Compare(h.number, n) })
	return at
}

func (l *heldList) has(number int64) bool {
	at := l.search(number)
	return at < len(l.all) && l.all[at].number == number && !l.all[at].gone
}

// appendRange appends the messages with the numbers from first to last.
func (l *heldList) appendRange(list []*held, first, last int64) []*held {
	for _, h := range l.all[l.search(first):] {
		if h.number > last {
			break
		}
		if !h.gone {
			list = append(list, h)
		}
	}
	return list
}

// markSeen frees the places of the messages up to a number, which the application has got.
func (l *heldList) markSeen(last int64) {
	for _, h := range l.all[l.search(l.seenThrough):] {
		if h.number > last {
			break
		}
		l.unbuffer(h)
	}
	l.seenThrough = max(l.seenThrough, last)
}

func (l *heldList) unbuffer(h *held) {
	if h.buffered {
		h.buffered = false
		l.buffered--
	}
}

func (l *heldList) remove(h *held) {
	if h.delivery == nil {
		maps.DeleteFunc(l.returning, func(_ messageKey, other *held) bool { return other == h })
	} else if len(l.returning) > 0 {
		delete(l.returning, keyOf(h.delivery))
	}
	l.unbuffer(h)
	h.gone, h.delivery = true, nil
	h.tx = nil
	l.count--
	if l.count < len(l.all)/2 {
		l.all = slices.DeleteFunc(l.all, func(h *held) bool { return h.gone })
	}
}

// notePrepared notes that a rollback over any connection would now return a message to its queue.
func (l *heldList) notePrepared(h *held) {
	if l.returning == nil {
		l.returning = make(map[messageKey]*held)
	}
	l.returning[keyOf(h.delivery)] = h
}

// expectAgain gives credit for a message of a prepared branch, unless it is back already.
func (l *heldList) expectAgain(h *held) {
	if l.returning[keyOf(h.delivery)] == h {
		h.delivery = nil
		l.expected++
	}
}

// regain reports whether the client still has the message of a new delivery, which must then not be written.
func (l *heldList) regain(d *gateway.Delivery) bool {
	l.expected = max(0, l.expected-1)
	h := l.returning[keyOf(d)]
	if h != nil {
		h.delivery = d
		delete(l.returning, keyOf(d))
	}
	return h != nil
}
