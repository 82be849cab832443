package state

import (
	"encoding/binary"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// pause is the key that says of an address, or one of its subscriptions, that it hands nothing out.
type pause struct {
	object
	inc          command.Incarnation
	subscription uint64 // 0: all
}

func (ad *addressTable) setPaused(a *address, paused bool) {
	if a.pause != nil && !paused {
		ad.touchAll(a)
	}
	a.pause = ad.pauseOf(a.pause, a.inc, 0, paused)
}

func (ad *addressTable) pauseSubscription(s *subscription, paused bool) {
	s.pause = ad.pauseOf(s.pause, s.address.inc, s.id, paused)
}

// pauseOf is what takes the place of x; nil is no pause.
func (ad *addressTable) pauseOf(x *pause, inc command.Incarnation, subscription uint64, paused bool) (next *pause) {
	switch {
	case paused == (x != nil):
		return x
	case paused:
		x = &pause{inc: inc, subscription: subscription}
		next = x
	default:
		x.gone = true
	}
	if x.mark() {
		ad.dirty.pauses = append(ad.dirty.pauses, x)
	}
	return next
}

func (ad *addressTable) flushPauses() {
	for _, x := range ad.dirty.pauses {
		key := appendIDKey(ad.writer.keyBuf[:0], ad.writer.group, keyPause, uint64(x.inc))
		if x.subscription != 0 {
			key = binary.BigEndian.AppendUint64(key, x.subscription)
		}
		ad.writer.write(&x.object, key, func(dst []byte) []byte { return append(dst, 1) })
	}
	ad.dirty.pauses = emptied(ad.dirty.pauses)
}

// wildcardsOf are the addresses with wildcards that get what a topic of that name does. Events go to those alone that
// ask for events: # needs another right.
func (ad *addressTable) wildcardsOf(name string) []*address {
	all := ad.wildcards.matching(name)
	if !isEvents(name) {
		return all
	}
	return slices.DeleteFunc(all, func(a *address) bool { return !isEvents(a.name) })
}
