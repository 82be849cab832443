package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Duplicate ids (C9, the second kind). An application gives a message an id in its application properties. The address
// that stores the message remembers the id in the same step, and stores no other one with it while it does
// (duplicates.go). Addresses are told apart by name, so that one that went because it was empty, and is made again,
// still knows what it has had.
//
// The other two kinds are looked at first: what is said again under its number, or by Qpid JMS under its message-id,
// gets its first outcome, also where the policy refuses duplicates. Whether there is room is looked at last: a
// duplicate needs none.

// checkedID is what a check has found about a message's duplicate id.
type checkedID struct {
	sum   idSum
	there bool // it has one, and its address remembers such
	known bool // and it is a duplicate
	// refused: the policy wants duplicates refused.
	refused bool
	// restored: it comes from an import, and is stored even if it is a duplicate.
	restored bool
	// dropped: the message is left out like a duplicate, but because its temporary address is gone.
	dropped bool
}

// droppedSend is the checkedID of a message that addressTable.drops leaves out.
var droppedSend = checkedID{known: true, dropped: true}

// countSkipped counts a message that is left out, so that none disappears without a trace.
func (id checkedID) countSkipped(c *Counters) {
	if id.dropped {
		c.Displaced++
	} else {
		c.Duplicates++
	}
}

// checkID looks for a message's duplicate id among those that its address remembers; a is nil where the message would
// make it, by that name.
func (dt *duplicateTable) checkID(a *address, name string, message []byte) (id checkedID) {
	head := msgcodec.SplitHead(message)
	value := duplicateValue(head.ApplicationProperties)
	if value == nil {
		return id
	}
	var r rules
	if a != nil {
		name, r = a.name, *dt.policies.rulesOf(a)
	} else {
		r = dt.policies.rulesFor(name)
	}
	if r.duplicates == 0 {
		return id
	}
	text, isText := value.Text()
	if !isText {
		text = value
	}
	id.there, id.refused, id.sum = true, r.onDuplicate == command.DuplicateReject, sumDuplicate(name, isText, text)
	id.known = dt.remembers(id.sum, &r) && !mutant.On(mutant.DuplicateStored)
	if !isText && !id.known && dt.cluster.since(command.Level3) {
		// A number is one ID in every width. The check above finds those that were remembered before level 3.
		id.sum = sumDuplicate(name, false, value.AppendCanonical(nil))
		id.known = dt.remembers(id.sum, &r) && !mutant.On(mutant.DuplicateStored)
	}
	id.restored = dt.cluster.uniformAdmission() &&
		msgcodec.SectionValue(head.DeliveryAnnotations).Lookup(command.RestoreAnnotation) != nil
	return id.excused()
}

// excused returns id, or no id at all for a restored duplicate: that is stored, and its id is remembered already.
func (id checkedID) excused() checkedID {
	if id.restored && id.known {
		return checkedID{}
	}
	return id
}

// checkIDs is checkID for what a transaction sends: of two of its messages with one id the second is the duplicate. The
// result is valid until the next call.
func (dt *duplicateTable) checkIDs(c *command.Commit, from *clientKey) []checkedID {
	ids := dt.checked[:0]
	var stored map[idSum]bool
	for i := range c.Sends {
		s := &c.Sends[i]
		if dt.addresses.drops(s.Target, s.Address, s.Create) {
			ids = append(ids, droppedSend)
			continue
		}
		a := dt.addresses.targetOf(s)
		id := dt.checkID(a, s.Address, s.Message)
		if id.there && !id.known && len(c.Sends) > 1 && (a == nil || dt.addresses.wanted(a, from)) {
			if stored == nil {
				stored = make(map[idSum]bool)
			}
			id.known = stored[id.sum]
			stored[id.sum] = true
		}
		ids = append(ids, id.excused())
	}
	dt.checked = ids
	return ids
}

// The properties that name a duplicate id, those of Artemis and of HornetQ, and what both have in common.
var (
	propDuplicate       = []byte("_AMQ_DUPL_ID")
	propDuplicateHornet = []byte("_HQ_DUPL_ID")
	propDuplicateEnd    = []byte("_DUPL_ID")
)

// duplicateValue is the encoded duplicate id among a message's application properties, nil where there is none.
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

// notEmpty is an encoded value, nil for null and an empty text: who leaves the property empty doesn't mean that all
// such messages are one.
func notEmpty(value msgcodec.Encoded) msgcodec.Encoded {
	if text, ok := value.Text(); value.IsNull() || ok && len(text) == 0 {
		return nil
	}
	return value
}

// sumDuplicate stands for an id at an address: for a text, however it was encoded, or for another value as it was.
func sumDuplicate(address string, isText bool, id []byte) idSum {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 128), uint16(len(address)))
	b = putBools(append(b, address...), isText)
	all := sha256.Sum256(append(b, id...))
	return idSum(all[:16])
}

func (dt *duplicateTable) checkDuplicatesClear(c *command.DuplicatesClear, p *plan) checkResult {
	if dt.addresses.byName[c.Address] == nil && dt.of[c.Address] == nil {
		return p.refuse(refusal(command.CondNotFound,
			"there is no address %+.300q, and no duplicate ids are stored under that name", c.Address))
	}
	return proceed
}

func (dt *duplicateTable) changeDuplicatesClear(c *command.DuplicatesClear) {
	n := dt.clearDuplicates(c.Address)
	e := dt.entry.emitReply(nil, command.EffectQueue)
	e.Request, e.Number = c.Request, n
}

// DuplicatesInfo is what admin shows of the duplicate ids of an address.
type DuplicatesInfo struct {
	// IDs are remembered; those whose time was over in the last minute may be among them. The first and the last of
	// them came at Oldest and Newest, civil time in ms; 0 where there are none.
	IDs            uint64
	Oldest, Newest int64
	// Most is how many are remembered, Retention for how many ms, and Refuses says that a duplicate is refused: by the
	// policies.
	Most      uint64
	Retention int64
	Refuses   bool
}

// Duplicates tells of the duplicate ids of an address; ok is false where there is no such address and none are
// remembered.
func (m *Machine) Duplicates(address string) (info DuplicatesInfo, ok bool) {
	w := m.duplicates.of[address]
	if w == nil && m.addresses.byName[address] == nil {
		return info, false
	}
	r := m.policies.rulesFor(address)
	info = DuplicatesInfo{
		Most: r.duplicates, Retention: int64(r.duplicateRetention), Refuses: r.onDuplicate == command.DuplicateReject,
	}
	if w != nil {
		info.IDs, info.Oldest, info.Newest = w.count(), m.cluster.civil.due(w.since), m.cluster.civil.due(w.used)
	}
	return info, true
}

// IsDuplicate says whether a message with that text as its duplicate id would be a duplicate at an address now.
func (m *Machine) IsDuplicate(address, id string) bool {
	r := m.policies.rulesFor(address)
	return r.duplicates > 0 && m.duplicates.remembers(sumDuplicate(address, true, []byte(id)), &r)
}
