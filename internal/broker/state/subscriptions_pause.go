package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// An operator can pause delivery from an address or a subscription. Messages still arrive during a pause.

// pause is the record that stops delivery from an address, or from one of its subscriptions.
type pause struct {
	persistence
	inc          command.Incarnation // ID of the address
	subscription uint64              // 0 for the whole address
}

// pauseAddress pauses or resumes a whole address.
func (sb *subscriptionTable) pauseAddress(a *address, paused bool) {
	if paused == (a.pause != nil) {
		return
	}
	if !paused {
		sb.requestDispatchAll(a)
	}
	a.pause = sb.updatePause(a.pause, a.inc, 0, paused)
	for _, s := range a.subs {
		sb.restartExpiry(s)
	}
}

// pauseSubscription pauses or resumes one subscription of a topic. After resuming it, the caller must request
// dispatch.
func (sb *subscriptionTable) pauseSubscription(s *subscription, paused bool) {
	if paused == (s.pause != nil) {
		return
	}
	s.pause = sb.updatePause(s.pause, s.address.inc, s.id, paused)
	sb.restartExpiry(s)
}

// updatePause creates a pause record or deletes x, and returns the record that replaces x. A nil record means
// "not paused".
func (sb *subscriptionTable) updatePause(
	x *pause, inc command.Incarnation, subscription uint64, paused bool,
) (next *pause) {
	if paused {
		x = &pause{inc: inc, subscription: subscription}
		next = x
	} else {
		x.gone = true
	}
	markDirty(&sb.dirty.pauses, x, &x.persistence)
	return next
}

func (sb *subscriptionTable) flushPauses() {
	for _, x := range sb.dirty.pauses {
		key := sb.writer.idKey(keys.Pause, uint64(x.inc))
		if x.subscription != 0 {
			key = binary.BigEndian.AppendUint64(key, x.subscription)
		}
		sb.writer.write(&x.persistence, key, func(dst []byte) []byte { return append(dst, 1) })
	}
	sb.dirty.pauses = resetList(sb.dirty.pauses)
}

func (s *subscription) paused() bool { return s.pause != nil || s.address.pause != nil }

// pause loads a pause record. Its key has a subscription's ID only if a single subscription is paused.
func (m *loader) pause(k *varint.Reader) error {
	a := m.addressOf(k)
	if a == nil {
		return missing("the queue")
	}
	if k.Len() == 0 {
		a.pause = &pause{persistence{stored: true}, a.inc, 0}
		return nil
	}
	s := m.subscriptions.byID[k.BigEndian64()]
	if s == nil || s.address != a {
		return missing("the subscription")
	}
	s.pause = &pause{persistence{stored: true}, a.inc, s.id}
	return nil
}
