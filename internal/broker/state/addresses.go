package state

import (
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// A slot is an object's index in a table in memory, and may differ between nodes. A job is work that continues over
// several log entries. The mark methods queue an object to be written to disk at the end of the log entry.

// addressTable holds the addresses, and lists those that need attention at the end of a log entry. The messages
// themselves are in messageStore. Deleting and purging are done by the jobs component.
type addressTable struct {
	writer   *writer
	entry    *entry
	cluster  *clusterState
	totals   *totals
	policies *policyTable
	access   *accessControl
	routes   *routeTable
	branches *branchTable

	bySlot      []*address                       // slot 0 is unused, and free slots are nil
	freeAddress []uint32                         // free slots of bySlot
	byName      map[string]*address              // without deleted addresses
	byInc       map[command.Incarnation]*address // includes deleted addresses until their messages are gone
	order       addressOrder
	wildcards   wildcards
	histories   historyIndex

	throttled   []*address // full addresses, whose senders get no credit
	relieved    []*address // those of throttled that the current entry may have made room in
	throttleGen uint64     // incremented whenever throttled changes
	candidates  []*address // temporary and wildcard addresses that may now be unused

	dirty dirtyAddresses
}

// dirtyAddresses lists what the current entry has changed in addressTable, for flush to write.
type dirtyAddresses struct {
	addresses []*address
	positions []*address
}

// An address is a queue or a topic: a sequence of messages. Each message is stored once, under its sequence
// number. Numbers are never reused within an incarnation, which lasts from the creation of the address to its
// deletion. Consumers read an address through a subscription, and a queue is simply an address with exactly
// one.
type address struct {
	persistence
	slot uint32
	// throttledAt is its index in addressTable.throttled, if it is there.
	throttledAt int32
	inc         command.Incarnation
	name        string
	position    persistence // bookkeeping of a second stored record, which holds nextSeq and the queue's cursors
	// isSchedule is true for the queue in which a topic's messages wait to be published (addresses_schedule.go).
	isSchedule bool
	published  bool // it is a topic in backlog.published
	// nextSeq holds the next sequence number of each priority in use, highest priority first. The default
	// priority is always present.
	nextSeq []uint64
	depth   uint64 // number of messages, including purged ones that a job has yet to drop
	bytes   uint64 // total size of those messages
	// deleting is true once the address has been deleted. It is then unreachable, and a job removes its
	// messages.
	deleting bool
	isDLQ    bool // the name starts with DeadLetterPrefix
	topic    bool
	routed   bool // it is in routeTable.sources; this spares the sends to other addresses a lookup
	// These are true while the address is in addressTable.candidates, throttled and relieved.
	candidate, throttled, relieved bool
	// wildcard is true for a topic whose name is a pattern. It receives copies from the topics that match.
	wildcard      bool
	wildcardCache []*address // the wildcard addresses that match this topic
	wildcardGen   uint64     // wildcards.generation when wildcardCache was filled
	// queue is a queue's only subscription. In a topic it has no links or deliveries, and only tracks the
	// progress of the topic's deletion.
	queue *subscription
	topicAddress
	rules    rules   // cached; read it through policyTable.rulesOf
	rulesGen uint64  // policyTable.generation when rules was cached, or 0
	sweep    *sweep  // the job that applies changed policies to the stored messages, or nil
	allLinks []*link // links of all its subscriptions, sorted by ID, including ended links that still hold deliveries
	// temporary is non-nil for a temporary or auto-delete address, until the address is deleted.
	temporary *temporary
	creator   *account // the account whose quota of queues it counts against, or nil
	charged   int      // how many of its messages count against a quota of stored bytes
	pause     *pause   // nil unless delivery is paused
	history   *history // nil unless the address is a history
	traffic   Traffic
	refused   *unmetDemand // nil if it has refused none; only monitoring reads it
	lastLoop  *loop        // nil unless a message has looped; only monitoring reads it
	// lastDuplicate is the result of clusterState.second when it last skipped a duplicate. Only monitoring reads it.
	lastDuplicate uint32
	gapEnd        int64  // see addresses_gap.go
	deletedIn     uint64 // index of the entry that deleted it, if its history was on then
	// head and tail cache the chunks that were last read and last appended to. A chunk is a block of
	// consecutive sequence numbers.
	head, tail cachedChunk
	usedChunks seqnum.Sparse // the numbers of the chunks that have messages
	indexes    *keyIndexes   // nil until a link scans with an equality selector
}

// cachedChunk is a chunk's number within its address, and its slab index. Index 0 means that nothing is cached.
type cachedChunk struct {
	number uint64
	index  uint32
}

// DeadLetterPrefix starts the name of every default dead-letter queue.
const DeadLetterPrefix = command.DeadLetterPrefix

const maxName = command.MaxName

// validName reports whether name is a valid address name: 1 to 255 bytes of UTF-8, without control characters
// or "::", and not reserved. A dead-letter queue's name may be longer by the length of its prefix.
func validName(name string) bool {
	limit := command.NameLimit(name)
	if name == "" || len(name) > limit || name[0] == '$' || command.IsTemporary(name) || !utf8.ValidString(name) ||
		strings.Contains(name, separator) {
		return false
	}
	return !strings.ContainsFunc(name, isControl)
}

// isControl reports whether r is a control character. It uses no Unicode table, because those depend on Go's version.
func isControl(r rune) bool { return r < 0x20 || (r >= 0x7f && r < 0xa0) }

// routing returns Multicast for a topic and Anycast for a queue.
func (a *address) routing() command.Routing {
	if a.topic {
		return command.Multicast
	}
	return command.Anycast
}

// isDeadLetterName reports whether name has the form of a default dead-letter queue's name.
func isDeadLetterName(name string) bool {
	return len(name) > len(DeadLetterPrefix) && name[:len(DeadLetterPrefix)] == DeadLetterPrefix
}

func (a *address) info() QueueInfo {
	s := a.queue
	if a.topic {
		later := a.scheduled()
		q := QueueInfo{
			Name: a.name, Incarnation: a.inc, Topic: true, Depth: a.depth + later.Messages, Bytes: a.bytes + later.Bytes,
			Delayed: later.Messages, Subscriptions: a.liveSubs,
		}
		for _, s := range a.subs {
			q.InFlight += s.inFlight
			q.Delayed += s.notDue()
			q.OnHold += s.retries.countOnHold()
			q.Links += s.attached()
		}
		return q
	}
	return QueueInfo{
		Name: a.name, Incarnation: a.inc,
		Depth: s.depth(), InFlight: s.inFlight, Delayed: s.notDue(), OnHold: s.retries.countOnHold(), Bytes: a.bytes,
		Links: s.attached(),
	}
}

func newAddress(inc command.Incarnation, name string, routing command.Routing) *address {
	// Only the default priority is in use at first. Its sequence numbers, and so the cursor, start at 1.
	a := &address{inc: inc, name: name, topic: routing == command.Multicast, nextSeq: []uint64{1}}
	a.queue = &subscription{id: uint64(inc), address: a, priorities: []priorityState{{cursor: 1}}}
	return a
}

// addAddress creates an address. No other address may have that name.
func (ad *addressTable) addAddress(inc command.Incarnation, name string, routing command.Routing) *address {
	a := newAddress(inc, name, routing)
	ad.registerAddress(a)
	ad.list(a)
	if ad.policies.rulesOf(a).history != 0 { // also fills the cache, which jobs.changeRules compares with the new rules
		ad.beginRecording(a)
	}
	ad.throttleIfFull(a) // prepared transactions may already have reserved its whole capacity
	ad.markAddress(a)
	ad.markAddressPosition(a)
	return a
}

// registerAddress assigns a slot to a new or loaded address, and indexes it by incarnation.
func (ad *addressTable) registerAddress(a *address) {
	a.isDLQ = isDeadLetterName(a.name)
	a.slot = takeSlot(&ad.bySlot, &ad.freeAddress, a)
	ad.byInc[a.inc] = a
	ad.registerHistory(a)
	if a.wildcard = a.topic && command.IsWildcard(a.name); a.wildcard && !a.deleting {
		ad.wildcards.add(a)
	}
}

// startDeletion marks a as deleted, together with all its subscriptions.
func (a *address) startDeletion() {
	a.deleting = true
	a.liveSubs = 0
}

// forgetAddress removes a deleted address once its messages and subscriptions are gone.
func (ad *addressTable) forgetAddress(a *address) {
	if a.depth != 0 {
		panic("state: a deleted queue still has messages")
	}
	a.gone = true
	delete(ad.byInc, a.inc)
	if a.history != nil {
		ad.histories.count--
	}
	ad.bySlot[a.slot] = nil
	ad.freeAddress = append(ad.freeAddress, a.slot)
	ad.markAddress(a)
	ad.markAddressPosition(a)
}

func (ad *addressTable) markAddress(a *address) { markDirty(&ad.dirty.addresses, a, &a.persistence) }

func (ad *addressTable) markAddressPosition(a *address) {
	markDirty(&ad.dirty.positions, a, &a.position)
}

func (ad *addressTable) flushAddresses() {
	d := &ad.dirty
	for _, a := range d.addresses {
		ad.writer.write(&a.persistence, ad.writer.idKey(keys.Address, uint64(a.inc)), a.encode)
	}
	for _, a := range d.positions {
		a.position.gone = a.gone
		ad.writer.write(&a.position, ad.writer.idKey(keys.AddressPosition, uint64(a.inc)), a.encodePosition)
	}
	d.addresses, d.positions = resetList(d.addresses), resetList(d.positions)
}

// The next three methods count a message in the traffic of a, and in that of all addresses.

func (ad *addressTable) countStored(a *address) {
	if a.internal() { // a scheduled message counts when it is published
		return
	}
	ad.totals.traffic.Stored++
	a.traffic.Stored++
}

func (ad *addressTable) countDelivered(a *address, first bool) {
	ad.totals.traffic.deliver(first)
	a.traffic.deliver(first)
}

func (ad *addressTable) countConsumed(s *subscription, tooLate bool) {
	ad.totals.traffic.Consumed++
	s.address.traffic.Consumed++
	s.drops = dropRun{}
	ad.noteConsumed(s, tooLate)
}

// countDisplaced counts a message that has given way to a newer one.
func (ad *addressTable) countDisplaced(a *address) {
	ad.totals.counters.Displaced++
	ad.countedIn(a).traffic.Displaced++
}
