package trace

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message"
)

// No transaction of the broker links a message to those that its handler sends through an outbox. They name it in an
// annotation instead.

// cause is the value of that annotation without the name of a subscription, which a waiting message does not have.
type cause string

// causeIn returns the cause that a message names, or "", and the subscription from which that was received.
func causeIn(head []byte) (c cause, subscription string) {
	if !bytes.Contains(head, []byte(received.CauseAnnotation)) {
		return "", ""
	}
	value, _ := message.SectionValue(message.SplitHead(head).MessageAnnotations).Lookup(received.CauseAnnotation).Text()
	text, subscription, _ := strings.Cut(string(value), "::")
	return cause(text), subscription
}

// causeFor returns the cause by which others name a message in an address.
func causeFor(head []byte, address string) cause {
	h := message.SplitHead(head)
	other, _ := message.SectionValue(h.MessageAnnotations).Lookup(received.InboxAnnotation).Text()
	id := received.InboxID(ownID(&h), map[string]any{received.InboxAnnotation: string(other)})
	return cause(received.Cause(id, address))
}

// ownID returns the duplicate ID, or else the message ID as an inbox writes it.
func ownID(h *message.Head) string {
	if id := h.Property("_AMQ_DUPL_ID").Name(); len(id) > 0 {
		return string(id)
	}
	properties, _ := message.DecodeProperties(h.Properties, message.Limits{}) // the message then has no ID
	switch id := properties.MessageID.(type) {
	case string:
		return id
	case uint64:
		return fmt.Sprint("ulong:", id)
	case message.UUID:
		return fmt.Sprintf("uuid:%x", id[:])
	case []byte:
		return fmt.Sprintf("binary:%x", id)
	}
	return ""
}

func (c cause) address() string {
	_, address, _ := strings.Cut(string(c), " ")
	return address
}

// sum is what a block keeps of a cause.
func (c cause) sum() uint32 { return crc32.ChecksumIEEE([]byte(c)) }

// causes are the links through outboxes that a search follows.
type causes struct {
	// sent counts the steps that were taken for naming a cause, and named those that were taken for being one.
	sent, named map[cause]*int
	addresses   map[string]bool // those of named

	// These have what this round follows for the first time.
	freshSums      map[uint32]bool
	freshAddresses map[string]bool
}

func newCauses() *causes {
	return &causes{
		sent: map[cause]*int{}, named: map[cause]*int{}, addresses: map[string]bool{},
		freshSums: map[uint32]bool{}, freshAddresses: map[string]bool{},
	}
}

// followForwards looks for the messages that name c from now on.
func (cs *causes) followForwards(c cause) {
	if cs.sent[c] == nil {
		cs.sent[c] = new(int)
		cs.freshSums[c.sum()] = true
	}
}

// followBackwards looks for the message that c names from now on. c may be "".
func (cs *causes) followBackwards(c cause) {
	if c != "" && cs.named[c] == nil {
		cs.named[c] = new(int)
		cs.addresses[c.address()], cs.freshAddresses[c.address()] = true, true
	}
}

// counterOf returns the count of the link that leads to a message, or nil.
func (cs *causes) counterOf(head []byte, address string) *int {
	if c, _ := causeIn(head); cs.sent[c] != nil {
		return cs.sent[c]
	}
	if cs.addresses[address] {
		return cs.named[causeFor(head, address)]
	}
	return nil
}

// mayBeIn reports whether a block of an address may have a message to which a fresh link leads.
func (cs *causes) mayBeIn(b *block, address string) bool {
	return cs.freshAddresses[address] || slices.ContainsFunc(b.causes, func(sum uint32) bool { return cs.freshSums[sum] })
}

// linkCauses makes each message that came through an outbox the child of the stay in which its cause was handled.
func linkCauses(nodes []*chainNode) {
	for _, n := range nodes {
		if n.parent != nil || n.found.cause == "" {
			continue
		}
		_, subscription := causeIn(n.found.Head)
		var best *chainNode
		// A topic's message has a stay for each subscription, a retried one has several, and an ID can be used again.
		fit := func(other *chainNode) int {
			return slices.Index([]bool{
				other.Message.Arrived.After(n.Message.Arrived), other.found.Record.Subscription != subscription,
				other.found.Record.Reason != 0 && other.State != "consumed", true,
			}, true)
		}
		for _, other := range nodes {
			if other.found.asCause == n.found.cause && !other.descendsFrom(n) && (best == nil || fit(other) >= fit(best)) {
				best = other
			}
		}
		if best != nil {
			best.adopt(n, ViaOutbox)
		}
	}
}
