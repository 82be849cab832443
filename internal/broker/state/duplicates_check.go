package state

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// An application can give a message a duplicate ID in its application properties (rule C9 in
// internal/rules.md). The address that stores the message remembers the ID in the same log entry
// (duplicates.go), and stores no other message with that ID until it forgets it. IDs are kept by address name, so
// they survive when an auto-delete address is deleted and created again.
//
// A client library's resend after a failover is detected before this check, by its send number or message-id.
// It therefore gets its original result even if the policy refuses duplicates. Capacity is checked after this
// check, because a duplicate needs none.

// checkedID is the result of checking a message's duplicate ID.
type checkedID struct {
	hash    idHash
	body    bodyHash
	present bool // the message has an ID, and its address remembers IDs
	known   bool // the ID is already remembered, so the message is not stored
	// differs is true if the ID came with another body before (duplicates_conflict.go).
	differs bool
	// refused is true if the policy refuses duplicates instead of skipping them. It matters only if known is
	// true.
	refused bool
	// restored is true if the message comes from an import, and is stored even if it is a duplicate.
	restored bool
	// returns is true if the address remembers the ID from this very message. known is then false.
	returns bool
	// dropped is true if the message is no duplicate, but is skipped like one because its temporary address is
	// gone.
	dropped bool
	// inherited is the itinerary that the message gets from its transaction, or nil (duplicates_return.go).
	inherited itinerary
}

// droppedSend is the checkedID of a message for which addressTable.dropsSend is true.
var droppedSend = checkedID{known: true, dropped: true}

// sentID is the duplicate ID of a message, before it is looked up.
type sentID struct {
	head    msgcodec.Head
	address string
	value   msgcodec.Encoded // nil if the message has none, or its address remembers none
	hash    idHash
	body    bodyHash
	rules   *rules
}

// checkID looks up a message's duplicate ID among those that its address remembers. a is nil if the send will
// create the address with that name. accepted is nil outside a transaction. checkConflict completes the check.
func (dt *duplicateTable) checkID(a *address, name string, message []byte, accepted itineraries) checkedID {
	var x sentID
	dt.readID(&x, a, name, message)
	return dt.checkReturn(dt.lookUp(&x), a, name, &x.head, accepted)
}

// checkSent is checkID for a send outside a transaction. A bridge from another kind of broker gives an ID to a message
// that has none, in a delivery annotation. No policy refuses such a duplicate.
//
// Only that ID counts for a bridge that skips the routes. It moves a queue whose broker has accepted every message,
// and several of them can share the application's ID: diverted copies, or any in a broker that ignores it.
func (dt *duplicateTable) checkSent(a *address, c *command.Send, s sent) (id checkedID) {
	if c.Step.Number == 0 || !s.unrouted {
		id = dt.checkID(a, c.Address, c.Message, nil)
	}
	if c.Step.Number != 0 && !id.present {
		x := sentID{head: msgcodec.SplitHead(c.Message)}
		value := msgcodec.SectionValue(x.head.DeliveryAnnotations).Lookup(command.BridgeIDAnnotation)
		dt.readValue(&x, a, c.Address, c.Message, value)
		id = dt.lookUp(&x)
		id.refused = false
	}
	return dt.checkConflict(id)
}

// readID sets x to the ID in a message's properties. a and name are as for checkID.
func (dt *duplicateTable) readID(x *sentID, a *address, name string, message []byte) {
	x.head = msgcodec.SplitHead(message)
	dt.readValue(x, a, name, message, duplicateValue(x.head.ApplicationProperties))
}

// readValue completes x, which has its head, for the encoded ID value. That may be nil.
func (dt *duplicateTable) readValue(x *sentID, a *address, name string, message []byte, value msgcodec.Encoded) {
	if x.value = nil; value == nil {
		return
	}
	if a != nil {
		x.address, x.rules = a.name, dt.policies.rulesOf(a)
	} else {
		x.address, x.rules = name, new(dt.policies.rulesFor(name))
	}
	if x.rules.duplicates == 0 {
		return
	}
	text, isText := value.Text()
	if !isText {
		text = value
	}
	x.value, x.hash, x.body = value, hashDuplicateID(x.address, isText, text), dt.hashBody(message[x.head.Size:])
}

// lookUp checks whether the address remembers the ID, and with which body.
func (dt *duplicateTable) lookUp(x *sentID) checkedID {
	if x.value == nil {
		return checkedID{}
	}
	id := checkedID{present: true, hash: x.hash, body: x.body}
	id.known = dt.remembers(id.hash, x.rules)
	if _, isText := x.value.Text(); !isText && !id.known && dt.cluster.has(command.CanonicalDuplicateIDs) {
		// From feature level 3 on, an integer is the same ID in every encoded width, so its canonical form is
		// hashed. The lookup above is still needed for IDs that were stored below that level.
		id.hash = hashDuplicateID(x.address, false, x.value.AppendCanonical(nil))
		id.known = dt.remembers(id.hash, x.rules)
	}
	if id.known {
		first := dt.find(id.hash).body
		id.differs = first != anyBody && first != id.body
	}
	// A relay takes a refusal for the proof that its message is stored.
	id.refused = x.rules.onDuplicate == command.DuplicateReject && !(id.differs && isFromOutbox(&x.head))
	id.restored = dt.cluster.has(command.ImportsAreNoDuplicates) && isRestored(&x.head)
	return id.exemptRestored()
}

// isRestored reports whether a message comes from an import.
func isRestored(head *msgcodec.Head) bool {
	return msgcodec.SectionValue(head.DeliveryAnnotations).Lookup(command.RestoreAnnotation) != nil
}

// exemptRestored returns id, unless it is a restored duplicate. Such a message is treated as having no
// ID: it must be stored, and its ID is already remembered.
func (id checkedID) exemptRestored() checkedID {
	if id.restored && id.known {
		return checkedID{inherited: id.inherited}
	}
	return id
}

// sentInTx describes the sends of one transaction that share an idHash.
type sentInTx struct {
	count int
	body  bodyHash // of the first
}

// idsAtOnce is how many of a transaction's IDs are read before they are looked up.
const idsAtOnce = 16

// readIDs reads the IDs of the first sends into dt.read. A day's IDs are far larger than the CPU's caches, so it also
// fetches their entries: in such a tight loop, the waits for memory overlap.
func (dt *duplicateTable) readIDs(sends []command.TxSend) {
	read := dt.read[:min(len(sends), idsAtOnce)]
	for i := range read {
		dt.readID(&read[i], dt.addresses.targetOf(&sends[i]), sends[i].Address, sends[i].Message)
	}
	for i := range read {
		if read[i].value != nil {
			dt.newest.fetch(read[i].hash)
		}
	}
}

// checkIDs is checkID for each send of a transaction. If two sends have the same ID,
// the second is a duplicate, unless it returns to its address, or the first goes to a topic that would not keep it.
// The result is valid until the next call.
func (dt *duplicateTable) checkIDs(c *command.Commit, p *plan) []checkedID {
	from := p.conn
	accepted := dt.newItineraries(c.Sends, len(c.Settles))
	for i := 0; accepted != nil && i < len(c.Settles); i++ {
		s := &c.Settles[i]
		dt.noteSettlement(accepted, dt.clients.linkOf(from, s), s.Ref, s.Outcome)
	}
	ids := dt.checked[:0]
	var stored map[idHash]sentInTx
	note := func(id checkedID) (earlier sentInTx) {
		if stored == nil {
			stored = make(map[idHash]sentInTx, min(len(c.Sends), idsAtOnce))
		}
		earlier = stored[id.hash]
		stored[id.hash] = sentInTx{earlier.count + 1, cmp.Or(earlier.body, id.body)}
		return earlier
	}
	for i := range c.Sends {
		if i%idsAtOnce == 0 {
			dt.readIDs(c.Sends[i:])
		}
		s, x := &c.Sends[i], &dt.read[i%idsAtOnce]
		if dt.addresses.dropsSend(s.Target, s.Address, s.Create) {
			ids = append(ids, droppedSend)
			continue
		}
		a := dt.addresses.targetOf(s)
		id := dt.checkReturn(dt.lookUp(x), a, s.Address, &x.head, accepted)
		if id.present && !id.known && len(c.Sends) > 1 && (a == nil || dt.addresses.wanted(a, p.sent(c, i), &from.identity)) {
			if earlier := note(id); earlier.count > 0 {
				id = dt.checkFurtherReturn(id, a, s, accepted, earlier.count)
				id.differs = id.body != earlier.body
			}
		}
		if id = dt.checkConflict(id.exemptRestored()); id.body == conflictBody && note(id).count > 0 {
			id.known = true
		}
		ids = append(ids, id)
	}
	clear(dt.read[:min(len(c.Sends), idsAtOnce)]) // they refer to the command's messages
	dt.checked = ids
	return ids
}

// The application properties that carry a duplicate ID in Artemis and in HornetQ, and their common suffix.
var (
	propDuplicate       = []byte("_AMQ_DUPL_ID")
	propDuplicateHornet = []byte("_HQ_DUPL_ID")
	propDuplicateEnd    = []byte("_DUPL_ID")
)

// duplicateValue returns the encoded duplicate ID from a message's application properties, or nil if there is
// none. Artemis's property takes precedence over HornetQ's.
func duplicateValue(application []byte) (value msgcodec.Encoded) {
	if !bytes.Contains(application, propDuplicateEnd) {
		return nil
	}
	entries := msgcodec.SectionValue(application).UncheckedEntries()
	for k, v := entries.NextPair(); k != nil; k, v = entries.NextPair() {
		name, _ := k.Text()
		if found := notEmpty(v); found != nil && bytes.Equal(name, propDuplicate) {
			return found
		} else if bytes.Equal(name, propDuplicateHornet) {
			value = found
		}
	}
	return value
}

// notEmpty returns value, or nil if it is null or an empty string. A sender that leaves the property empty does
// not mean that all such messages are duplicates.
func notEmpty(value msgcodec.Encoded) msgcodec.Encoded {
	if text, ok := value.Text(); value.IsNull() || (ok && len(text) == 0) {
		return nil
	}
	return value
}

// hashDuplicateID hashes an ID together with the name of its address. If isText is true, id is the content of a
// string, symbol or binary. Otherwise it is an AMQP-encoded value.
func hashDuplicateID(address string, isText bool, id []byte) idHash {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 128), uint16(len(address)))
	b = putBools(append(b, address...), isText)
	all := sha256.Sum256(append(b, id...))
	return idHash(all[:16])
}

func (dt *duplicateTable) checkDuplicatesClear(c *command.DuplicatesClear, p *plan) checkResult {
	if dt.addresses.byName[c.Address] == nil && dt.byName[c.Address] == nil {
		return p.refuse(refusal(command.CondNotFound,
			"there is no address %+.300q, and no duplicate ids are stored under that name", c.Address))
	}
	return proceed
}

func (dt *duplicateTable) changeDuplicatesClear(c *command.DuplicatesClear, _ *plan) {
	n := dt.clearDuplicates(c.Address)
	e := dt.entry.emitReply(nil, command.EffectQueue)
	e.Request = c.Request
	e.Detail = command.Removed(n)
}

// DuplicatesInfo describes the duplicate IDs of an address for the admin API.
type DuplicatesInfo struct {
	// IDs is the number of remembered IDs, which may include some that expired within the last minute. Oldest
	// and Newest are the wall-clock times in ms at which the first and the last were stored, or 0 if there are
	// none.
	IDs            uint64
	Oldest, Newest int64
	// These come from the policies. Most is the limit on the number of IDs, or NoIDLimit. Retention is the limit on
	// their age in ms. Refuses is true if a duplicate is refused instead of skipped.
	Most      uint64
	Retention int64
	Refuses   bool
}

// Duplicates describes the duplicate IDs of an address. ok is false if the address does not exist and no IDs
// are remembered under its name.
func (v *View) Duplicates(address string) (info DuplicatesInfo, ok bool) {
	w := v.duplicates.byName[address]
	if w == nil && v.addresses.byName[address] == nil {
		return info, false
	}
	r := v.policies.rulesFor(address)
	info = DuplicatesInfo{
		Most: v.duplicates.limitOf(&r), Retention: int64(r.duplicateRetention),
		Refuses: r.onDuplicate == command.DuplicateReject,
	}
	if w != nil {
		info.IDs = w.countIDs()
		info.Oldest = v.cluster.wall.fromSteady(w.oldestAt)
		info.Newest = v.cluster.wall.fromSteady(w.newestAt)
	}
	return info, true
}

// IsDuplicate reports whether the address would currently treat a message with that string ID as a duplicate.
func (v *View) IsDuplicate(address, id string) bool {
	r := v.policies.rulesFor(address)
	return r.duplicates > 0 && v.duplicates.remembers(hashDuplicateID(address, true, []byte(id)), &r)
}
