package forward

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/message"
)

// A death is a step that takes a message out of a queue and into another of the same cluster.
const (
	// MaxDeaths is how many deaths a message's history has. Older ones are dropped.
	MaxDeaths = 4
	// ReasonMoved and ReasonExpired are the reasons that the steps Move and Expire record.
	ReasonMoved   = "moved"
	ReasonExpired = "expired"
)

// A death with ReasonMoved whose description starts with one of these says more than that the message has moved.
const (
	// HeldAfter is followed by the error after which the message was put on hold, without leaving its queue.
	HeldAfter = "put on hold after a failure: "
	// CorrectedBy is followed by the user who has replaced the message's body.
	CorrectedBy = "body corrected by "
)

// StepOf returns the step that records a death with the given reason.
func StepOf(reason string) Step {
	switch reason {
	case ReasonMoved:
		return Move
	case ReasonExpired:
		return Expire
	}
	return DeadLetter
}

// KeepsExpiry reports whether a message still has its own expiry after the deaths in its overlay. If not, consumers
// must not see that expiry, because clients such as Qpid JMS discard a message whose time has passed.
func KeepsExpiry(deaths message.Encoded) bool {
	items, count := message.ScanList(deaths)
	for death := items.NextEncoded(); death != nil; death = items.NextEncoded() {
		if StepOf(string(death.Lookup("reason").Name())).Rule(Expiry) == Cleared {
			return false
		}
	}
	return count > 0
}

// View turns a stored message into the one that its overlay makes of it. It replaces the header, the message
// annotations and the properties of s, and leaves s.Rest and s.Bare as they were.
func View(s *message.Sections, overlay []byte) {
	added := pairs(split(message.ScanMap(overlay)))
	if len(added) == 0 {
		return
	}
	annotations := EntriesOf(s.MessageAnnotations)
	earlier := annotations.Get(DeathAnnotation) // from before a bridge or an import
	for _, x := range added {
		// The admin API repeats the earlier deaths in the overlay if there are no new ones.
		if fieldOf(x.key) == Deaths && !bytes.Equal(x.value, earlier) {
			if !KeepsExpiry(x.value) {
				setTTL(s, 0)
				setExpiryTime(s, 0)
			}
			x.value = joinDeaths(earlier, x.value)
		}
		if string(x.key.Name()) == reasonAnnotation && History.Rule(Expiry) == Cleared {
			setTTL(s, 0)
			setExpiryTime(s, 0)
		}
		annotations.put(x)
	}
	s.MessageAnnotations = annotations.Section(message.SectionMessageAnnotations)
}

func joinDeaths(earlier, later message.Encoded) message.Encoded {
	if earlier == nil {
		return later
	}
	all := append(split(message.ScanList(earlier)), split(message.ScanList(later))...)
	return appendCompound(nil, message.CodeList32, all[max(0, len(all)-MaxDeaths):])
}

// Merge is message.MergeOverlay, except that it makes space by dropping only the annotations of consumers. complete is
// false if that was not enough, so that the result lacks what earlier steps have recorded. In a cluster without
// replays, ReplayAnnotation is a consumer's like any other.
func Merge(under, over []byte, hasReplays bool) (merged []byte, complete bool) {
	merged = message.MergeOverlay(under, over)
	if len(under)+len(over) <= message.MaxOverlay {
		return merged, true
	}
	records := slices.DeleteFunc(pairs(split(message.ScanMap(under))), func(x entry) bool {
		isMark := hasReplays && string(x.key.Name()) == ReplayAnnotation
		return fieldOf(x.key) == Annotations && !isMark
	})
	isLost := func(x entry) bool { return message.Encoded(merged).Lookup(string(x.key.Name())) == nil }
	if slices.ContainsFunc(records, isLost) {
		merged = message.MergeOverlay(records.appendMap(nil), over)
	}
	return merged, !slices.ContainsFunc(records, isLost)
}

// CutDelay removes DeliveryTime and DeliveryDelay from an encoded map of annotations. It returns the other annotations,
// or nil, and the delay in ms from the wall-clock time now. That is the longer of the two, and 0 if neither is ahead.
func CutDelay(annotations []byte, now int64) (rest []byte, ms int64) {
	at, delay := message.Encoded(annotations).Lookup(DeliveryTime), message.Encoded(annotations).Lookup(DeliveryDelay)
	if at == nil && delay == nil {
		return annotations, 0
	}
	others := pairs(split(message.ScanMap(annotations)))
	others.Remove(DeliveryTime)
	others.Remove(DeliveryDelay)
	if len(others) > 0 {
		rest = others.appendMap(nil)
	}
	return rest, max(0, at.Integer()-now, delay.Integer())
}
