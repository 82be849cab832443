package replica

import "github.com/oncemq/oncemq/internal/broker/command"

// maxEagerEffects is the largest number of effects in a group of entries with which the apply goroutine still runs a
// connection itself. In a larger group, the saved wake-up is small beside the work that would wait for the connection.
const maxEagerEffects = 64

// effectSorter groups effects by connection, and preserves their order within each connection. lists[i] holds
// the effects for the connection with the ID locals[i], and places maps that ID back to i.
type effectSorter struct {
	places map[uint64]int
	locals []uint64
	lists  [][]command.Effect // reused between batches
	latest int                // the place of the latest effect, which is usually that of the next one too
	count  int                // of all effects in lists
}

func (s *effectSorter) add(e *command.Effect) {
	if s.count == 0 || s.locals[s.latest] != e.Local {
		s.latest = s.placeOf(e.Local)
	}
	s.lists[s.latest] = append(s.lists[s.latest], *e)
	s.count++
}

// placeOf returns the index of a connection's list, and adds the list if there is none.
func (s *effectSorter) placeOf(local uint64) int {
	if s.places == nil {
		s.places = map[uint64]int{}
	}
	at, ok := s.places[local]
	if !ok {
		at = len(s.locals)
		s.places[local] = at
		s.locals = append(s.locals, local)
		if at == len(s.lists) {
			s.lists = append(s.lists, nil)
		}
	}
	return at
}

// deliver gives all collected effects to the mailbox. If the result is not nil, the caller must call its Finish
// method to complete the delivery to the last connection.
func (s *effectSorter) deliver(mailbox Mailbox) (last interface{ Finish() }) {
	eager, _ := mailbox.(EagerMailbox)
	for i, local := range s.locals {
		if eager != nil && i == len(s.locals)-1 && s.count <= maxEagerEffects {
			last = eager.DeliverLast(local, s.lists[i])
		} else {
			mailbox.Deliver(local, s.lists[i])
		}
		clear(s.lists[i])
		s.lists[i] = s.lists[i][:0]
	}
	s.locals = s.locals[:0]
	s.count = 0
	clear(s.places)
	return last
}
