package state

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// addressTable holds the addresses and their subscriptions, and the lists of those that need attention at the end of
// an entry. It knows nothing of the messages in them. jobs deletes and purges them.
type addressTable struct {
	writer   *writer
	entry    *entry
	cluster  *clusterState
	totals   *totals
	policies *policyTable
	access   *accessControl
	branches *branchTable

	bySlot      []*address // slot 0 is none, free slots are nil
	freeAddress []uint32
	byName      map[string]*address
	byInc       map[command.Incarnation]*address
	wildcards   wildcards
	absences    absences

	subscriptions    []*subscription // of topics, by slot like bySlot
	freeSubscription []uint32
	subscriptionByID map[uint64]*subscription
	named            map[subscriptionKey]*subscription

	holding  []*address      // full ones, whose senders get no credit
	holdTurn uint64          // counts changes of holding
	working  []*subscription // deletions and purges in progress, by id
	touched  []*subscription // those that may have something to deliver
	lapsing  []*address      // temporary and wildcard addresses that may have to be deleted

	dirty dirtyAddresses
}

// dirtyAddresses lists what the current entry has changed in addressTable, for flush to write.
type dirtyAddresses struct {
	pauses        []*pause
	addresses     []*address
	places        []*address
	subscriptions []*subscription
	positions     []*subscription
}

// An address is a sequence of messages [4.9]. A message is stored once, under its number in the sequence; numbers are
// never used twice within an incarnation. Who reads the address has a subscription, and a queue is an address with one.
type address struct {
	object
	slot  uint32
	inc   command.Incarnation
	name  string
	place object // the second record: lanes and the queue's position
	// lanes are the numbers of the next message of each lane in use, in the order in which they are handed out. The
	// usual lane is always there.
	lanes []uint64
	depth uint64 // messages, those of an unfinished purge included
	bytes uint64
	// dying: deleted; a job takes the messages away. Nobody can reach it any more.
	dying bool
	dead  bool // its name makes it a dead-letter queue
	topic bool
	// wildcard: a topic whose name has wildcards, to which others feed what they get.
	wildcard bool
	fed      []*address // where it is fed to, as of wildcards.generation fedAt
	fedAt    uint64
	// lapsing: stands in addressTable.lapsing.
	lapsing bool
	// queue is a queue's only subscription; a topic's has no links and hands out nothing: it is there for what concerns
	// the address as a whole.
	queue *subscription
	topicAddress
	rules rules  // of the policies of ruled: policyTable.rulesOf
	ruled uint64 // policyTable.ruling then, 0: never
	sweep *sweep // nil if none is under way
	// holding: it stands in addressTable.holding.
	holding bool
	all     []*link // of all its subscriptions, those that have ended and still hold something too, by id
	// temporary is set for a temporary queue or topic that isn't dying.
	temporary *temporary
	creator   *account // whose quota of queues it counts against, or nil
	charged   int      // how many of its messages count against a quota of stored bytes
	pause     *pause   // nil: it hands out
	traffic   Traffic
	// head and tail remember the chunks found last.
	head, tail chunkMark
}

type chunkMark struct {
	no    uint64
	index uint32
}

// DeadLetterPrefix begins the names of dead-letter queues.
const DeadLetterPrefix = command.DeadLetterPrefix

const maxName = command.MaxName

// validName says whether a queue may have that name: 1–255 bytes of UTF-8 without
// control characters or ::, not reserved. A dead-letter queue's name may be longer by its
// prefix.
func validName(name string) bool {
	limit := command.NameLimit(name)
	if name == "" || len(name) > limit || name[0] == '$' || command.IsTemporary(name) || !utf8.ValidString(name) ||
		strings.Contains(name, separator) {
		return false
	}
	for _, r := range name {
		if r < 0x20 || r >= 0x7f && r < 0xa0 {
			return false
		}
	}
	return true
}

// routing is what the address is.
func (a *address) routing() command.Routing {
	if a.topic {
		return command.Multicast
	}
	return command.Anycast
}

// isDead says that a name is a dead-letter queue's.
func isDead(name string) bool {
	return len(name) > len(DeadLetterPrefix) && name[:len(DeadLetterPrefix)] == DeadLetterPrefix
}

func (a *address) info() QueueInfo {
	s := a.queue
	if a.topic {
		q := QueueInfo{Name: a.name, Incarnation: a.inc, Topic: true, Depth: a.depth, Bytes: a.bytes, Subscriptions: a.living}
		for _, s := range a.subs {
			q.InFlight += s.inFlight
			q.Delayed += s.delayed
			q.Links += s.attached()
		}
		return q
	}
	return QueueInfo{
		Name: a.name, Incarnation: a.inc,
		Depth: s.waiting() + s.inFlight + s.delayed, InFlight: s.inFlight, Delayed: s.delayed, Bytes: a.bytes,
		Links: s.attached(),
	}
}

// addAddress makes the address of a new incarnation, with its queue. The name is free.
func (ad *addressTable) addAddress(inc command.Incarnation, name string, routing command.Routing) *address {
	a := &address{inc: inc, name: name, topic: routing == command.Multicast, lanes: []uint64{1}}
	a.queue = &subscription{id: uint64(inc), address: a, lanes: []lane{{cursor: 1}}}
	ad.placeAddress(a)
	ad.byName[name] = a
	ad.policies.rulesOf(a) // see changeRules
	ad.holdSenders(a)      // prepared sends may have filled it already
	ad.markAddress(a)
	ad.markPlace(a)
	return a
}

// placeAddress gives a a slot.
func (ad *addressTable) placeAddress(a *address) {
	a.dead = isDead(a.name)
	if n := len(ad.freeAddress); n > 0 {
		a.slot = ad.freeAddress[n-1]
		ad.freeAddress = ad.freeAddress[:n-1]
		ad.bySlot[a.slot] = a
	} else {
		a.slot = uint32(len(ad.bySlot))
		ad.bySlot = append(ad.bySlot, a)
	}
	ad.byInc[a.inc] = a
	if a.wildcard = a.topic && command.IsWildcard(a.name); a.wildcard && !a.dying {
		ad.wildcards.add(a)
	}
}

// unlist makes the name of a deleted address available again.
func (ad *addressTable) unlist(a *address) {
	if a.wildcard {
		ad.wildcards.remove(a)
	}
	delete(ad.byName, a.name)
	ad.markAddress(a)
}

// forgetAddress forgets a deleted queue whose messages are gone.
func (ad *addressTable) forgetAddress(a *address) {
	if a.depth != 0 {
		panic("state: a deleted queue still has messages")
	}
	a.gone = true
	delete(ad.byInc, a.inc)
	ad.bySlot[a.slot] = nil
	ad.freeAddress = append(ad.freeAddress, a.slot)
	for _, s := range slices.Clone(a.subs) {
		ad.forgetSubscription(s)
	}
	ad.markAddress(a)
	ad.markPlace(a)
}
