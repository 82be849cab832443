package state

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file computes when a message expires, from its own expiry and its address's TTL policy. It also encodes a
// message's stored record, which holds the result. A message time is a wall-clock time if it is positive, and a
// negated steady time if it is negative (see wallClock.after). Steady time ignores an operator's changes to the
// clock. mi is the slab index of a message, and 0 means none.

// lifetime holds the inputs from which a message's timer is computed, so that a policy change can compute it
// again. It is kept from feature level 3 on, and only if it cannot be derived from the timer. All three fields
// are message times, or 0.
type lifetime struct {
	own   int64 // the expiry that the message asked for
	since int64 // from when the address's TTL policy counts; 0 if none applies
	due   int64 // when its delay ends, even if it expires before that
}

// expiry returns when a message with this lifetime expires under r, or 0 if it never does.
func (l lifetime) expiry(r *rules, t *wallClock) int64 {
	at := l.own
	if l.since == 0 {
		return at
	}
	if at == 0 && r.defaultTTL > 0 {
		at = l.after(r.defaultTTL)
	}
	if latest := l.after(r.maxTTL); r.maxTTL > 0 && (at == 0 || t.sooner(latest, at)) {
		at = latest
	}
	return at
}

// after returns the end of a policy's TTL, which is in ms.
func (l lifetime) after(ttl uint64) int64 {
	if l.since < 0 { // a steady time is negated, so subtracting makes it later
		return l.since - int64(ttl)
	}
	return l.since + min(int64(ttl), math.MaxInt64-l.since)
}

// policyStart returns from when a's TTL policy counts, if it has applied since that time. Where expiry drops a message,
// it leaves out the sender's delay, which could otherwise outlast it, so that nobody would ever get the message.
func (st *messageStore) policyStart(a *address, since, due int64) int64 {
	if due != 0 && st.cluster.wall.sooner(since, due) && st.policies.rulesOf(a).expiryAddress == "" &&
		st.cluster.has(command.PolicyTTLFollowsDelay) {
		return due
	}
	return since
}

// lifetimeOf returns a message's lifetime.
func (st *messageStore) lifetimeOf(mi uint32) lifetime {
	if l, ok := st.lifetimes[mi]; ok {
		return l
	}
	return lifetime{own: st.expiresAt(mi), due: st.due(mi)}
}

// startLifetime sets the expiry of a message that a has just admitted.
func (st *messageStore) startLifetime(a *address, mi uint32, in *incoming) {
	l := lifetime{own: in.expires}
	if st.policies.ttlApplies(a, in.overlay) {
		l.since = st.policyStart(a, st.cluster.wall.after(0), in.due)
		st.schedule(mi, l, l.expiry(st.policies.rulesOf(a), &st.cluster.wall))
	} else if l.own != 0 {
		st.schedule(mi, l, l.own)
	}
}

// reviewLifetime recomputes a stored message's expiry after a policy change at the time since. isScheduled
// is false if the message's delay is a back-off.
func (st *messageStore) reviewLifetime(a *address, mi uint32, since int64, isScheduled bool) {
	before := st.lifetimeOf(mi)
	l := before
	if !st.policies.ttlApplies(a, st.overlays[mi]) {
		l.since = 0
	} else if l.since = cmp.Or(l.since, since); isScheduled {
		l.since = st.policyStart(a, l.since, l.due)
	}
	if expires := l.expiry(st.policies.rulesOf(a), &st.cluster.wall); l != before || expires != st.expiresAt(mi) {
		st.schedule(mi, l, expires)
		st.markMessage(a, mi)
	}
}

// setDue delays a message until a message time, or ends its delay if due is 0.
func (st *messageStore) setDue(mi uint32, due int64) {
	l := st.lifetimeOf(mi)
	l.due = due
	st.schedule(mi, l, st.expiresAt(mi))
	st.noteDelayed(st.messages.At(mi), due != 0)
}

// noteDelayed records in a message's topic whether the message is delayed. It does nothing in a queue.
func (st *messageStore) noteDelayed(msg *message, delayed bool) {
	a := st.addresses.bySlot[msg.address]
	if a.topic && delayed && a.notDue == nil {
		a.notDue = new(seqnum.Set)
	}
	switch {
	case a.notDue == nil:
	case delayed:
		a.notDue.Add(msg.seq)
	default:
		a.notDue.Remove(msg.seq)
	}
}

// schedule replaces a message's timer. If a delayed message expires before it is due, the timer ends the delay
// at the expiry time.
func (st *messageStore) schedule(mi uint32, l lifetime, expires int64) {
	st.forgetTimer(st.messages.At(mi))
	due := l.due
	if due != 0 && expires != 0 && st.cluster.wall.sooner(expires, due) {
		due = expires
	}
	st.setTimer(mi, expires, due)
	if (l.since != 0 || l.due != due) && st.cluster.has(command.StoredLifetimes) {
		st.lifetimes[mi] = l
	}
}

// storedLifetime is a bit in the size field of a stored message record. It is set if the record has a lifetime.
const storedLifetime = 1 << 29

// storedPayer is likewise set if the record names the user whose quota the message counts against.
const storedPayer = 1 << 30

// storedArrival is likewise set if the record has an arrival time.
const storedArrival = 1 << 31

// storedNote and storedBody are likewise set if the record has a note, and the location of its body.
const (
	storedNote = 1 << 32
	storedBody = 1 << 33
)

// messageRecord is the part of a message's stored record that comes before its head, the sections before the
// body.
type messageRecord struct {
	size         uint32 // of the whole message in bytes, combined with flagOutdated
	expires, due int64
	group        uint32      // see groupCodeOf
	arrival      arrivalTime // written only if it has arrivalStored
	lifetime     lifetime    // zero if none is kept
	payer        string      // the user whose quota it counts against, or empty
	note         []byte      // an encoded forward.Record, or empty; it aliases the bytes that it was read from
	// body is set only in a history, where a key of its own for each reference would double the writes.
	body bodyLocation
}

func (r *messageRecord) append(dst []byte) []byte {
	size := uint64(r.size)
	if r.lifetime != (lifetime{}) {
		size |= storedLifetime
	}
	if r.payer != "" {
		size |= storedPayer
	}
	if r.arrival.stored() {
		size |= storedArrival
	}
	if len(r.note) > 0 {
		size |= storedNote
	}
	if r.body.inc != 0 {
		size |= storedBody
	}
	dst = putUint(putInt(putInt(putUint(dst, size), r.expires), r.due), uint64(r.group))
	if r.arrival.stored() {
		dst = binary.BigEndian.AppendUint32(dst, r.arrival.second())
	}
	if size&storedLifetime != 0 {
		dst = putInt(putInt(putInt(dst, r.lifetime.own), r.lifetime.since), r.lifetime.due)
	}
	if r.payer != "" {
		dst = putString(dst, r.payer)
	}
	if len(r.note) > 0 {
		dst = append(putUint(dst, uint64(len(r.note))), r.note...)
	}
	if r.body.inc != 0 {
		dst = putBools(putUint(putUint(dst, uint64(r.body.inc)), r.body.seq), r.body.shared)
	}
	return dst
}

// readMessageRecord reads a message's record up to its head.
func readMessageRecord(f *varint.Reader) messageRecord {
	size := f.Uint()
	r := messageRecord{size: uint32(size), expires: f.Int(), due: f.Int(), group: uint32(f.Uint())}
	if r.size&storedArrival != 0 {
		r.size &^= storedArrival
		r.arrival = arrivalTime(f.BigEndian32())&arrivalSeconds | arrivalStored
	}
	if r.size&storedLifetime != 0 {
		r.size &^= storedLifetime
		r.lifetime = lifetime{own: f.Int(), since: f.Int(), due: f.Int()}
	}
	if r.size&storedPayer != 0 {
		r.size &^= storedPayer
		r.payer = f.Text()
	}
	if size&storedNote != 0 {
		r.note = f.Bytes()
	}
	if size&storedBody != 0 {
		r.body = bodyLocation{command.Incarnation(f.Uint()), f.Uint(), f.Byte()&1 != 0}
	}
	return r
}
