package received

import (
	"cmp"
	"encoding/binary"
	"log/slog"
	"strings"
)

// Place says where a message comes from. Together with its ID, it is the message's identity for an inbox. Python's
// oncemq._identity must find the same values.
type Place struct {
	// Address is where the message was sent, or empty if that is unknown.
	Address string
	// First is the queue or subscription that stored it first, and Here the one that it was received from.
	First, Here string
	// Position is its number in First.
	Position uint64
	// Subscribed is set if the receiver's address shows that Here is a subscription. Here itself need not show that.
	Subscribed bool
	// Expired is set if it has expired in another queue, as in a retry queue.
	Expired bool
	// Notes are those that it came with.
	Notes Notes
	// Replay is the replay that it claims to come from, and Redelivered is set if a consumer may have seen it. They are
	// no part of its identity.
	Replay      string
	Redelivered bool
	// Unfinished is set for the replayed copy of a message that was not consumed at its first delivery.
	Unfinished bool
	// Deaths describes the moves that it has made, in a form that is only for comparing. A replay adds none.
	Deaths string
}

// IsDirect reports whether the message was sent to the queue that it was received from.
func (p Place) IsDirect() bool {
	return !p.Subscribed && p.First == p.Here && (p.Address == p.Here || p.Address == "")
}

// Package oncemq sets these, for package oncesql.
var (
	// Of returns the uses of a *oncemq.Delivery.
	Of func(delivery any) *Uses
	// SectionsOf returns the encoded sections of a *oncemq.Delivery, as they were received.
	SectionsOf func(delivery any) []byte
	// InHandler reports whether a *oncemq.Delivery is that of a handler of Consume.
	InHandler func(delivery any) bool
	// LogLevel returns the level at which to log an error that a worker recovers from.
	LogLevel func(err error) slog.Level
	// ClusterOf returns the number of the cluster of a *oncemq.Client, or 0 if its node is too old to tell.
	ClusterOf func(client any) int64
	// ForService marks a *oncemq.ConsumeOptions as a service's, whose handlers commit their work in an inbox.
	ForService func(options any, batch Batching)
	// PartOf returns the []*oncemq.Delivery for which a handler is called, given the first of them.
	PartOf func(delivery any) any
	// AskNext says that a service is about to commit the work for a *oncemq.Delivery, so its worker can ask for another.
	AskNext func(delivery any)
	// TakeAway makes a service's worker return a *oncemq.Delivery whose handler is still running, as if that had failed
	// with cause. It does not wait, and may be called once.
	TakeAway func(delivery any, cause error)
	// WaitsInBroker reports whether the broker does the pausing after err, for a *oncemq.Delivery that is about to fail
	// or a *oncemq.Tx that has failed.
	WaitsInBroker func(subject any, err error) bool
	// ReportBlocked makes a *oncemq.Client send a relay's report, without waiting.
	ReportBlocked func(client any, text string)
	// Encoded returns a *oncemq.Message that is sent as those valid sections, and has no fields.
	Encoded func(sections []byte) any
	// IDOf returns the duplicate ID of a *oncemq.Message, or else its message ID as text, or else "".
	IDOf func(message any) string
	// ContentOf returns what a *oncemq.Message has in common with its repeats.
	ContentOf func(message any) ([]byte, error)
)

// Locate returns the place of a message with that To field, annotations and delivery-tag. source is the receiver's
// address, with "::" and the name of its subscription if it has one.
func Locate(source, to string, annotations map[string]any, tag []byte) Place {
	p := Place{Here: queueOf(source), Subscribed: isSubscription(source), Notes: NotesOf(annotations)}
	first, left := annotations["x-opt-ORIG-QUEUE"].(string)
	position, numbered := annotations["x-opt-ORIG-MESSAGE-ID"].(int64)
	if left && numbered { // leaving a queue has overwritten the address of a route
		to = cmp.Or(to, routeSource(annotations))
		p.First = queueOf(first)
		p.Expired = p.First != p.Here && annotations["x-opt-ACTUAL-EXPIRY"] != nil
		p.Position = uint64(position)
		p.takeOriginal(annotations)
	} else {
		p.First = p.Here
		if len(tag) >= 16 {
			p.Position = binary.BigEndian.Uint64(tag[8:])
		}
		p.takeOriginal(annotations)
		routed, _ := annotations["x-opt-ORIG-ADDRESS"].(string)
		to = cmp.Or(to, routed, p.First)
	}
	if !isWildcard(to) {
		p.Address = NameOf(to)
	}
	return p
}

// takeOriginal gives a replayed copy the first queue and the position of its original. The mark names the copy's own
// place, so it means nothing on a message that a program has sent on.
func (p *Place) takeOriginal(annotations map[string]any) {
	mark, _ := annotations["x-opt-oncemq-replay"].(map[string]any)
	p.Unfinished = mark["unfinished"] != nil
	queue, marked := mark["queue"].(string)
	position, _ := mark["position"].(int64)
	if !marked || queueOf(queue) != p.First || uint64(position) != p.Position {
		return
	}
	queue, _ = mark["first-queue"].(string)
	position, _ = mark["first-position"].(int64)
	p.First, p.Position = queueOf(queue), uint64(position)
}

// routeSource returns the source of the route that brought a dead letter to its first queue, or "".
func routeSource(annotations map[string]any) string {
	deaths, _ := annotations["x-opt-oncemq-death"].([]any)
	if len(deaths) == 0 {
		return ""
	}
	first, _ := deaths[0].(map[string]any)
	source, _ := first["routed-from"].(string)
	return source
}

func isSubscription(source string) bool {
	kind := strings.TrimSuffix(source, NameOf(source))
	return strings.Contains(source, "::") || strings.Contains(kind, "topic") || isWildcard(source)
}

// isWildcard reports whether the address stands for several topics.
func isWildcard(address string) bool {
	for word := range strings.SplitSeq(NameOf(address), ".") {
		if word == "*" || word == "#" {
			return true
		}
	}
	return false
}

// maxName is how many bytes of a name a dead letter keeps.
const maxName = 1024

// queueOf returns one name for all spellings of a queue or a subscription. "q::q" is also a spelling of the queue q.
func queueOf(source string) string {
	name := NameOf(source)
	if _, subscription, _ := strings.Cut(source, "::"); subscription != "" && subscription != name {
		name += "::" + subscription
	}
	return strings.ToValidUTF8(name[:min(len(name), maxName)], "")
}

// prefixes are those with which an address can state its kind.
var prefixes = []string{"queue://", "topic://", "/queue/", "/topic/", "jms.queue.", "jms.topic."}

// NameOf returns the name of an address without its prefix and its subscription.
func NameOf(address string) string {
	address, _, _ = strings.Cut(address, "::")
	for _, prefix := range prefixes {
		if name, ok := strings.CutPrefix(address, prefix); ok {
			return name
		}
	}
	return address
}
