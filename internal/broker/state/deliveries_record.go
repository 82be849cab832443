package state

import (
	"bytes"
	"cmp"
	"math"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file writes and reads the stored records of deliveries. di is the slab index of a delivery.

func (dl *deliveryTable) mark(di uint32) {
	d := dl.records.At(di)
	if d.flags&deliveryDirty == 0 {
		d.flags |= deliveryDirty
		dl.dirty.deliveries = append(dl.dirty.deliveries, di)
	}
}

func (dl *deliveryTable) flushDeliveries() {
	d := &dl.dirty
	for _, di := range d.deliveries {
		v := dl.records.At(di)
		v.flags &^= deliveryDirty
		if v.flags&deliveryGone != 0 {
			continue
		}
		msg := dl.store.messages.At(v.message)
		s := dl.subscriptionOf(v)
		// The address is being deleted, and its links are gone. The record must still be written, because
		// deliveries count against the memory budget and a restarted node must count the same. From feature level 3
		// on, a back-off timer counts too, so even an existing record is updated.
		if s.address.deleting {
			if v.flags&deliveryStored != 0 && !dl.cluster.has(command.DeletionUpdatesDeliveries) {
				continue
			}
			v.link = 0
		}
		dl.writer.keyBuf = appendDeliveryKey(dl.writer.keyBuf[:0], dl.writer.group, s, msg.seq)
		dl.writer.valueBuf = dl.encode(dl.writer.valueBuf[:0], di)
		dl.writer.save(v.flags&deliveryStored != 0, dl.writer.keyBuf, dl.writer.valueBuf)
		v.flags |= deliveryStored
	}
	for _, di := range d.freed {
		dl.records.Release(di)
	}
	d.deliveries, d.freed = d.deliveries[:0], d.freed[:0]
}

// storedFlags are the bits of delivery.flags that are written to disk.
const storedFlags = deliverySeen | deliveryGrouped

// The flags of a stored delivery record also have its phase, the reason of its pending death, and delivery.timed.
const (
	storedSkipped    = 1 << 1
	storedSetAside   = 1 << 2
	storedDeathShift = 4
	storedDeathMask  = 3 << storedDeathShift
	storedTimed      = 1 << 6
)

// The number of excluded links shares its field with flags for delivery.retry, began and dueSince, and with its hold.
const (
	storedExcludedMask = 15
	storedRetry        = 1 << 4
	storedBegan        = 1 << 5
	storedDueSince     = 1 << 6
	storedOnHold       = 1 << 7
	storedReleased     = 1 << 8
)

func (dl *deliveryTable) encode(dst []byte, di uint32) []byte {
	d := dl.records.At(di)
	var link uint64
	if d.link != 0 {
		link = dl.links.bySlot[d.link].id
	}
	dst = putUint(dst, link)
	dst = putUint(dst, d.order)
	dst = putUint(dst, d.announced)
	dst = putUint(dst, uint64(d.attempt))
	dst = putUint(dst, uint64(d.count))
	dst = putUint(dst, uint64(d.failures))
	dst = putUint(dst, uint64(d.gen))
	flags := d.flags&storedFlags | d.death.reason()<<storedDeathShift
	if d.phase == phaseSkipped {
		flags |= storedSkipped
	} else if d.phase.isSetAside() {
		flags |= storedSetAside
	}
	if d.timed {
		flags |= storedTimed
	}
	if t := dl.backoffs[di]; t != 0 {
		dst = putInt(append(dst, flags|storedBackoff), dl.store.timers.At(t).at)
	} else {
		dst = append(dst, flags)
	}
	if d.death != 0 {
		dst = append(dst, d.death.retries())
	}
	e := dl.excluded[di]
	field := uint64(e.n)
	if d.phase == phaseOnHold {
		field |= storedOnHold
	} else if d.wasHeld() {
		field |= storedReleased
	}
	if d.retry {
		field |= storedRetry
	}
	if d.dueSince != 0 {
		field |= storedDueSince
	}
	if d.began != 0 {
		dst = putUint(putUint(dst, field|storedBegan), uint64(d.began))
	} else {
		dst = putUint(dst, field)
	}
	if d.dueSince != 0 {
		dst = putInt(dst, d.dueSince)
	}
	for _, id := range e.link[:e.n] {
		dst = putUint(dst, id)
	}
	return append(dst, dl.overlays[di]...)
}

// deliveryRecord is a decoded result of deliveryTable.encode.
type deliveryRecord struct {
	delivery        // without slab indexes
	linkID   uint64 // 0 if no link holds it
	backoff  int64  // the end of its own back-off, or 0
	excluded exclusions
	overlay  []byte // aliases the stored value
}

// readDeliveryRecord decodes a delivery of s.
func readDeliveryRecord(s *subscription, v *varint.Reader) deliveryRecord {
	r := deliveryRecord{linkID: v.Uint(), delivery: delivery{
		order: v.Uint(), announced: v.Uint(), attempt: uint32(v.Uint()), count: uint32(v.Uint()),
		failures: uint32(v.Uint()), gen: uint32(v.Uint()),
	}}
	flags := v.Byte()
	r.flags = flags&storedFlags | deliveryStored
	r.timed = flags&storedTimed != 0
	r.calls = uint16(min(cmp.Or(r.failures, r.attempt), math.MaxUint16)) // an estimate
	if flags&storedBackoff != 0 {
		r.backoff = v.Int()
	}
	if flags&storedDeathMask != 0 {
		r.death = newPendingDeath(flags&storedDeathMask>>storedDeathShift, v.Byte())
	}
	field := v.Uint()
	r.retry = field&storedRetry != 0
	if field&(storedOnHold|storedReleased) != 0 {
		r.flags |= deliveryHeld
	}
	if field&storedBegan != 0 {
		r.began = uint32(v.Uint())
	}
	if field&storedDueSince != 0 {
		r.dueSince = v.Int()
	}
	r.excluded.n = uint32(min(field&storedExcludedMask, maxExcluded))
	for i := range r.excluded.n {
		r.excluded.link[i] = v.Uint()
	}
	r.overlay = v.Rest()
	// A deleted address has no links, although its deliveries still name them.
	if s.unreachable() {
		r.linkID = 0
	}
	switch {
	case r.linkID != 0:
		r.phase = phaseOut
	case flags&storedSkipped != 0:
		r.phase = phaseSkipped
	case field&storedOnHold != 0:
		r.phase = phaseOnHold
	case flags&storedSetAside != 0:
		r.phase = r.pausingPhase()
	default:
		if r.gen != s.purgeGen { // a purge drops the exclusions of returned messages in memory only
			r.excluded = exclusions{}
		}
		r.phase = r.waitingPhase(r.excluded)
	}
	return r
}

// restore puts a stored delivery in memory, without a link.
func (dl *deliveryTable) restore(s *subscription, mi uint32, r *deliveryRecord) uint32 {
	di := dl.attach(s, mi)
	d := dl.records.At(di)
	*d = r.delivery
	d.message, d.subscription = mi, s.slot
	if r.backoff != 0 {
		dl.backoffs[di] = dl.store.addTimer(messageTimer{at: r.backoff, message: mi, subscription: s.slot})
	}
	if r.excluded.n > 0 {
		dl.excluded[di] = r.excluded
	}
	if len(r.overlay) > 0 {
		dl.setOverlay(di, bytes.Clone(r.overlay))
	}
	return di
}
