package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// This file makes the copy of a record in a history. Its mark is the map forward.ReplayAnnotation in its overlay.

// The keys of a mark. docs/format/state.md describes them.
const (
	markReplay     = "replay"
	markWork       = "work"
	markDeaths     = "deaths"
	markUnfinished = "unfinished"

	markSource            = "source"
	markSourceIncarnation = "source-incarnation"
	markSourcePosition    = "source-position"

	markQueue         = "queue"
	markPosition      = "position"
	markFirstQueue    = "first-queue"
	markFirstPosition = "first-position"
)

func markNumber(mark msgcodec.Encoded, key string) uint64 {
	n, _ := mark.Lookup(key).Bits64()
	return n
}

// isReplayedSinceDeath reports whether a message with deaths was replayed after the last of them.
func isReplayedSinceDeath(overlay msgcodec.Encoded) bool {
	mark := markOf(overlay)
	return mark != nil && markNumber(mark, markDeaths) == xxhash.Sum64(overlay.Lookup(forward.DeathAnnotation))
}

// originOf returns the origin of a record in the history of source.
func originOf(source string, record *forward.Record, overlay []byte) MessageOrigin {
	mark := markOf(overlay)
	original := MessageOrigin{markNumber(mark, markSourceIncarnation), markNumber(mark, markSourcePosition)}
	if original.Incarnation != 0 && string(mark.Lookup(markSource).Name()) == truncate(source, maxDeathName) {
		return original
	}
	return MessageOrigin{record.Incarnation, record.Position}
}

// copyOf prepares a copy of the record mi of the history h for admission to the destination in p.
func (op *operator) copyOf(r *storedReplay, h *address, mi uint32, record *forward.Record, p *plan) incoming {
	in := op.admission.reread(h, mi)
	in.only = p.subscription
	before := msgcodec.Encoded(op.store.overlays[mi])
	if record.Scheduled {
		published := msgcodec.MapWithout(before, annotationClient)
		before = published.Bytes()
	}
	wall := &op.cluster.wall
	arrived := cmp.Or(record.Arrived, record.Time)

	changes := forward.Copy{Replay: r.Name, Work: r.work()}
	if ttl := in.head.TTL(); ttl != 0 {
		changes.ExpiryTime = wall.now + int64(ttl)
	} else if expired := in.head.ExpiryTime(); expired > arrived {
		changes.ExpiryTime = max(expired, wall.now+min(expired-arrived, command.MaxWall))
	}
	in.replaceHead(changes.Head(&in.head))
	if !record.Stamped && op.policies.rulesOf(p.address).stampSender { // its user-id is only its sender's claim
		in.replaceHead(in.head.WithSender(""))
	}
	if deaths := before.Lookup(forward.DeathAnnotation); deaths == nil || forward.KeepsExpiry(deaths) {
		in.expires = expiryOf(&in.head, wall)
	}
	if due := record.Time + int64(record.Delay); record.Delay != 0 && !wall.reached(due) {
		in.due = due
	}

	var added msgcodec.MapBuilder
	added.Encoded(forward.ReplayAnnotation, newMark(r, record, before, cmp.Or(in.only, p.address.queue), in.priority))
	path := string(msgcodec.SectionValue(in.head.MessageAnnotations).Lookup(forward.PathAnnotation).Name())
	if next := forward.Replay.NextPath(path, ""); next != path {
		added.Text(forward.PathAnnotation, truncate(next, maxDeathName))
	}
	if key, ok := idKey(&in.head); ok && r.To != r.Source {
		source := itinerary{op.duplicates.visitOf(key, r.Source, record.SubscriptionID != 0)}
		before = parseItinerary(before).followedBy(source).addTo(before)
	}
	in.overlay, _ = forward.Merge(before, added.Bytes(), true) // the mark matters most
	return in
}

// work returns what a replay adds to IDs. It differs from that of any other, also after a restore of the cluster.
func (r *storedReplay) work() string {
	if !r.NewWork {
		return ""
	}
	sum := sha256.Sum256(putInt(putUint(putString(nil, r.Source), r.ID), r.Began))
	return hex.EncodeToString(sum[:forward.WorkDigits/2])
}

// newMark returns the mark of a copy that will be the next message of its priority in to. overlay is the record's.
func newMark(
	r *storedReplay, record *forward.Record, overlay msgcodec.Encoded, to *subscription, priority uint8,
) []byte {
	var m msgcodec.MapBuilder
	earlier := markOf(overlay)
	m.Long(markReplay, int64(r.ID))
	if r.NewWork {
		m.Long(markWork, int64(r.ID))
	} else if work := markNumber(earlier, markWork); work != 0 {
		m.Long(markWork, int64(work))
	}
	if deaths := overlay.Lookup(forward.DeathAnnotation); deaths != nil {
		m.Long(markDeaths, int64(xxhash.Sum64(deaths)))
	}
	// Even a message that was never delivered may have had an earlier copy, whose work has failed.
	// An operator consumes without a client, and does no work.
	mayHaveFailed := record.Reason != forward.Consumed || record.Attempts > 1 || record.Client == ""
	if !r.NewWork && (mayHaveFailed || earlier.Lookup(markUnfinished) != nil) {
		m.Long(markUnfinished, 1)
	}
	origin := originOf(r.Source, record, overlay)
	m.Text(markSource, truncate(r.Source, maxDeathName))
	m.Long(markSourceIncarnation, int64(origin.Incarnation))
	m.Long(markSourcePosition, int64(origin.Position))

	inherit := func(keys ...string) {
		for _, key := range keys {
			if value := earlier.Lookup(key); value != nil {
				m.Encoded(key, value)
			}
		}
	}
	if overlay.Lookup(forward.OriginalQueue) != nil { // clients take the message's place from there
		inherit(markQueue, markPosition, markFirstQueue, markFirstPosition)
		return m.Bytes()
	}
	m.Text(markQueue, truncate(to.fullName(), maxDeathName))
	m.Long(markPosition, int64(to.address.nextPosition(priority)))
	if earlier != nil {
		inherit(markFirstQueue, markFirstPosition)
		return m.Bytes()
	}
	first := r.Source
	if record.Subscription != "" {
		first += "::" + record.Subscription
	}
	m.Text(markFirstQueue, truncate(first, maxDeathName))
	m.Long(markFirstPosition, int64(record.Position))
	return m.Bytes()
}

// nextPosition returns the sequence number that the next message with a priority will get.
func (a *address) nextPosition(priority uint8) uint64 {
	if at, found := slices.BinarySearchFunc(a.nextSeq, seqnum.First(priority), seqnum.ComparePriority); found {
		return a.nextSeq[at]
	}
	return seqnum.First(priority)
}

// selectable returns what selectors will see of a message.
func (in *incoming) selectable() *selector.Message {
	return &selector.Message{
		Header: in.head.Header, MessageAnnotations: in.head.MessageAnnotations, Properties: in.head.Properties,
		ApplicationProperties: in.head.ApplicationProperties, Overlay: in.overlay,
	}
}
