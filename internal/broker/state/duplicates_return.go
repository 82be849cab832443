package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// From feature level 5, a message is no duplicate at an address that it has been in. That address remembers the ID
// because of this very message, so skipping the send would lose it. Every other address checks the ID as usual, so
// two copies that take different ways to one queue are still stored once.
//
// A message with a duplicate ID is delivered with its itinerary, in msgcodec.ViaAnnotation. A consumer that sends the
// message on sends the itinerary with it. A transaction need not do that: its sends inherit the itineraries of the
// messages with the same ID that it accepts.

// visit names one address that a message has been in: queueVisit or topicVisit, then a hash in hexadecimal.
type visit [17]byte

const (
	queueVisit = 'q'
	topicVisit = 't'
	// maxVisits limits an itinerary. The addresses that the message left longest ago are dropped.
	maxVisits = 32
)

func (v visit) isTopic() bool { return v[0] == topicVisit }

// visitOf returns the visit of the message with an idKey to an address. It means nothing for another duplicate ID,
// or for an address of the same name in another cluster. It stays valid after a restore.
func (dt *duplicateTable) visitOf(key idHash, address string, isTopic bool) visit {
	cluster := dt.cluster.originalID()
	input := append(make([]byte, 0, 128), cluster[:]...)
	input = append(input, key[:]...)
	sum := sha256.Sum256(append(input, address...))
	v := visit{queueVisit}
	if isTopic {
		v[0] = topicVisit
	}
	hex.Encode(v[1:], sum[:8])
	return v
}

// itinerary lists the addresses that a message has been in. The most recent is last.
type itinerary []visit

// parseItinerary reads the itinerary in a map of annotations. Clients can write anything there, but gain only what
// they could have by leaving out the duplicate ID.
func parseItinerary(annotations msgcodec.Encoded) (it itinerary) {
	text, _ := annotations.Lookup(msgcodec.ViaAnnotation).Text()
	if len(text) > maxVisits*len(visit{}) || len(bytes.Trim(text, "qt0123456789abcdef")) > 0 {
		return nil
	}
	for ; len(text) >= len(visit{}); text = text[len(visit{}):] {
		it = append(it, visit(text))
	}
	return it
}

// followedBy returns the itinerary with more visits at its end. It reuses the receiver's memory.
func (it itinerary) followedBy(visits itinerary) itinerary {
	for _, v := range visits {
		it = slices.DeleteFunc(it, func(other visit) bool { return other == v })
		it = append(it, v)
	}
	return it[max(0, len(it)-maxVisits):]
}

// addTo returns an overlay, which may be nil, with this itinerary in place of its own.
func (it itinerary) addTo(overlay []byte) []byte {
	if len(it) == 0 {
		return overlay
	}
	var text strings.Builder
	for i := range it {
		text.Write(it[i][:])
	}
	m := msgcodec.MapWithout(overlay, msgcodec.ViaAnnotation)
	m.Text(msgcodec.ViaAnnotation, text.String())
	return m.Bytes()
}

// idKey identifies a message's duplicate ID, whatever its address. ok is false if the message has none.
func idKey(head *msgcodec.Head) (key idHash, ok bool) {
	value := duplicateValue(head.ApplicationProperties)
	if value == nil {
		return key, false
	}
	text, isText := value.Text()
	if !isText {
		text = value.AppendCanonical(nil)
	}
	return hashDuplicateID("", isText, text), true
}

// itineraryOf returns the idKey and the itinerary of the message mi in s. The itinerary is nil if the message has no
// duplicate ID.
func (dt *duplicateTable) itineraryOf(s *subscription, mi uint32) (idHash, itinerary) {
	dt.head = dt.store.head(dt.head[:0], mi)
	head := msgcodec.SplitHead(dt.head)
	key, ok := idKey(&head)
	if !ok {
		return key, nil
	}
	overlay := msgcodec.Encoded(dt.deliveries.overlayOf(s, mi))
	annotations := msgcodec.SectionValue(head.MessageAnnotations)
	left := queuesLeft(overlay)
	if isRestored(&head) {
		// An export from below feature level 5 has deaths, but no itinerary. The deaths of any other message may name
		// the queues of another broker.
		left = append(queuesLeft(annotations), left...)
	}
	var sinceSent itinerary
	for _, fullName := range left {
		address, _, isTopic := strings.Cut(fullName, "::")
		sinceSent = append(sinceSent, dt.visitOf(key, address, isTopic))
	}
	last, isTopic := s.address.name, s.ofTopic()
	if h := s.address.history; h != nil {
		last, isTopic = h.origin, dt.store.recordOf(mi).SubscriptionID != 0
	}
	sinceSent = append(sinceSent, dt.visitOf(key, last, isTopic))

	earlier := parseItinerary(annotations).followedBy(parseItinerary(overlay))
	if slices.ContainsFunc(sinceSent, visit.isTopic) {
		// Relays between two topics rely on the ID to stop a message that echoes back.
		earlier = slices.DeleteFunc(earlier, visit.isTopic)
	}
	return key, earlier.followedBy(sinceSent)
}

// queuesLeft returns the full names of the queues and subscriptions that a dead letter's overlay names.
func queuesLeft(overlay msgcodec.Encoded) (names []string) {
	if first := overlay.Lookup(forward.OriginalQueue).Name(); len(first) > 0 {
		names = append(names, string(first))
	}
	for _, death := range parseDeaths(overlay) {
		names = append(names, death.queue)
	}
	return names
}

// withItinerary returns the overlay with which the message mi is delivered or exported from s, given the stored one.
func (dt *duplicateTable) withItinerary(overlay []byte, s *subscription, mi uint32) []byte {
	if dt.newest.count == 0 || !dt.cluster.has(command.Itineraries) {
		return overlay
	}
	_, it := dt.itineraryOf(s, mi)
	return it.addTo(overlay)
}

// itineraries holds the itineraries of the messages that one transaction accepts, by idKey.
type itineraries map[idHash]acceptedID

// acceptedID describes the messages with one duplicate ID that a transaction accepts.
type acceptedID struct {
	via      itinerary
	messages int
}

// newItineraries returns an empty table, or nil if none of these sends can inherit an itinerary.
func (dt *duplicateTable) newItineraries(sends []command.TxSend, settlements int) itineraries {
	if settlements == 0 || !dt.cluster.has(command.Itineraries) {
		return nil
	}
	for i := range sends {
		if duplicateValue(msgcodec.SplitHead(sends[i].Message).ApplicationProperties) != nil {
			return itineraries{}
		}
	}
	return nil
}

// noteSettlement adds the itinerary of a delivery that l holds, if the outcome consumes it. all and l may be nil.
func (dt *duplicateTable) noteSettlement(
	all itineraries, l *link, ref command.DeliveryRef, outcome command.DeliveryOutcome,
) {
	if all == nil || outcome != command.Accepted {
		return
	}
	di := dt.deliveries.held(l, ref)
	if di == 0 {
		return
	}
	if key, it := dt.itineraryOf(l.sub, dt.deliveries.records.At(di).message); it != nil {
		all[key] = acceptedID{via: all[key].via.followedBy(it), messages: all[key].messages + 1}
	}
}

// checkReturn completes the check of a sent message's ID, which is no duplicate if the message returns to the address.
// a is nil if the send will create the address with that name.
func (dt *duplicateTable) checkReturn(
	id checkedID, a *address, name string, head *msgcodec.Head, accepted itineraries,
) checkedID {
	if (!id.known && len(accepted) == 0) || !dt.cluster.has(command.Itineraries) {
		return id
	}
	key, ok := idKey(head)
	if !ok || msgcodec.SectionValue(head.DeliveryAnnotations).Lookup(command.NoReturnAnnotation) != nil {
		return id
	}
	own := parseItinerary(msgcodec.SectionValue(head.MessageAnnotations))
	if !slices.Equal(own, accepted[key].via) {
		id.inherited = accepted[key].via
	}
	if id.known && dt.hasBeenIn(append(own, id.inherited...), key, a, name) {
		id.known = false
		id.returns = true
	}
	return id
}

// checkFurtherReturn completes the check of a send whose transaction has earlier ones with that ID and address. A
// transaction that accepts messages with the ID can send as many back, and any more are duplicates.
func (dt *duplicateTable) checkFurtherReturn(
	id checkedID, a *address, s *command.TxSend, accepted itineraries, earlier int,
) checkedID {
	id.known = true
	if !dt.cluster.has(command.ReturnsShareTransactions) {
		return id
	}
	head := msgcodec.SplitHead(s.Message)
	key, _ := idKey(&head)
	if own, ok := accepted[key]; ok && earlier >= own.messages {
		return id
	}
	return dt.checkReturn(id, a, s.Address, &head, accepted)
}

// hasBeenIn reports whether an itinerary includes the address a or, if that is nil, the one with the given name.
func (dt *duplicateTable) hasBeenIn(it itinerary, key idHash, a *address, name string) bool {
	if a != nil {
		name = a.name
		for _, wildcard := range dt.addresses.wildcardTargets(a) {
			if slices.Contains(it, dt.visitOf(key, wildcard.name, true)) {
				return true
			}
		}
	}
	return slices.Contains(it, dt.visitOf(key, name, false)) || slices.Contains(it, dt.visitOf(key, name, true))
}
