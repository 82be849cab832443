package state

import (
	"encoding/binary"
	"slices"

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
	// nextSeq is that of the address when the pause began. Only monitoring reads it.
	nextSeq []uint64
}

// pauseAddress pauses or resumes a whole address.
func (sb *subscriptionTable) pauseAddress(a *address, paused bool) {
	if paused == (a.pause != nil) {
		return
	}
	if !paused {
		sb.requestDispatchAll(a)
	}
	a.pause = sb.updatePause(a.pause, a, 0, paused)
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
	s.pause = sb.updatePause(s.pause, s.address, s.id, paused)
	sb.restartExpiry(s)
}

// updatePause creates a pause record or deletes x, and returns the record that replaces x. A nil record means
// "not paused".
func (sb *subscriptionTable) updatePause(x *pause, a *address, subscription uint64, paused bool) (next *pause) {
	if paused {
		x = &pause{inc: a.inc, subscription: subscription, nextSeq: slices.Clone(a.nextSeq)}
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
		sb.writer.write(&x.persistence, key, func(dst []byte) []byte {
			dst = append(dst, 1)
			if sb.cluster.has(command.PausesKnowNewWork) {
				for _, seq := range x.nextSeq {
					dst = putUint(dst, seq)
				}
			}
			return dst
		})
	}
	sb.dirty.pauses = resetList(sb.dirty.pauses)
}

func (s *subscription) paused() bool { return s.pause != nil || s.address.pause != nil }

// pause loads a pause record. Its key has a subscription's ID only if a single subscription is paused.
func (m *loader) pause(k, v *varint.Reader) error {
	a := m.addressOf(k)
	if a == nil {
		return missing("the queue")
	}
	x := &pause{persistence: persistence{stored: true}, inc: a.inc}
	for v.Byte(); v.Len() > 0 && v.Err() == nil; {
		x.nextSeq = append(x.nextSeq, v.Uint())
	}
	if k.Len() == 0 {
		a.pause = x
		return nil
	}
	s := m.subscriptions.byID[k.BigEndian64()]
	if s == nil || s.address != a {
		return missing("the subscription")
	}
	x.subscription = s.id
	s.pause = x
	return nil
}
