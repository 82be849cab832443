// Package forward defines what happens to a message when the broker passes it on. One table gives the [Rule] of each
// [Step] for each [Field], and docs/reference/forwarding.md is generated from it.
//
// A step within a cluster never rewrites the stored message. The state asks the table what to record in the message's
// overlay, and [View] gives the result to its readers. A step that leaves the cluster rewrites that view with
// [Passage.Apply].
//
// The replicated state depends on this package, so it is as deterministic as package message. A change to a rule of
// a step within a cluster needs a new feature level.
package forward

import "github.com/oncemq/oncemq/internal/message"

// Step is a way of passing a message on.
type Step uint8

// The steps. Move is an operator's move, copy or retry. Export includes the import. History keeps a message that has
// left, with a [Record], and Replay sends a [Copy] of it as it left.
const (
	Route Step = iota
	Move
	DeadLetter
	Expire
	Bridge
	Export
	History
	Replay
	Steps // their number
)

// Field is a part of a message that the steps treat as one.
type Field uint8

// The fields. The table describes them.
const (
	Body Field = iota
	Properties
	ApplicationProperties
	Priority
	Annotations
	Attempts
	Expiry
	Delay
	Deaths
	OriginAddress
	OriginQueue
	ExpiredAt
	Path
	Via
	DuplicateID
	Fields // their number
)

// Rule is what a step does to a field. Its value is the manual's word for that.
type Rule string

// The rules.
const (
	Kept    Rule = "kept"
	Cleared Rule = "cleared"
	// Set replaces the value. SetOnce does so only for the first death since the message was sent, bridged or imported.
	Set     Rule = "set"
	SetOnce Rule = "set once"
	// Extended adds the address that the message leaves to a list.
	Extended Rule = "extended"
	// Remaining and Absolute keep the moment at which a duration ends: as the time that is left, or as a date.
	Remaining Rule = "time left"
	Absolute  Rule = "as a date"
	// Renewed starts a duration again.
	Renewed Rule = "renewed"
	// TopicsOnly removes the queues from a list of addresses.
	TopicsOnly Rule = "topics only"
	// Checked keeps a duplicate ID, and lets the destination skip the message because of it.
	Checked Rule = "checked"
)

// The message annotations that the steps read or write. Those in capitals have the same names in Artemis.
const (
	DeliveryTime    = "x-opt-delivery-time"  // ms since 1970
	DeliveryDelay   = "x-opt-delivery-delay" // ms
	DeathAnnotation = "x-opt-oncemq-death"
	OriginalAddress = "x-opt-ORIG-ADDRESS"
	OriginalQueue   = "x-opt-ORIG-QUEUE"
	OriginalID      = "x-opt-ORIG-MESSAGE-ID"
	ActualExpiry    = "x-opt-ACTUAL-EXPIRY"
	PathAnnotation  = "x-opt-oncemq-route"
)

// ReasonDuplicateID is the reason of a dead letter whose duplicate ID was already used with another body. It may still
// be a repeat, so only a retry that names this reason may return it.
const ReasonDuplicateID = "duplicate-id"

// PublishWhenDue is a message annotation with any value. With it, a delayed message goes to the subscriptions that a
// topic has when the delay ends, instead of those that it has at the send.
const PublishWhenDue = "x-opt-oncemq-publish-when-due"

type rules [Steps]Rule

// table has the rules in the order Route, Move, DeadLetter, Expire, Bridge, Export, History, Replay. Read only.
var table = [Fields]struct {
	rules       rules
	title       string
	annotations []string
}{
	Body:                  {always(Kept), "Body and footer", nil},
	Properties:            {always(Kept), "IDs, group and other standard properties", nil},
	ApplicationProperties: {always(Kept), "Application properties", nil},
	Priority:              {always(Kept), "Priority and durability", nil},
	Annotations:           {always(Kept), "Annotations of senders and consumers", nil},

	Attempts: {always(Cleared), "Delivery count, failures, back-off", nil},
	Expiry:   {rules{Kept, Cleared, Cleared, Cleared, Remaining, Absolute, Cleared, Renewed}, "TTL and expiry time", nil},
	Delay: {
		rules{Kept, Kept, Kept, Cleared, Cleared, Absolute, Cleared, Kept}, "Delay", []string{DeliveryDelay, DeliveryTime},
	},

	Deaths: {
		rules{Kept, Extended, Extended, Extended, Kept, Kept, Kept, Kept}, "Deaths", []string{DeathAnnotation},
	},
	OriginAddress: {rules{Set, SetOnce, SetOnce, SetOnce, Kept, Kept, Kept, Kept}, "Origin", []string{OriginalAddress}},
	OriginQueue: {
		rules{Kept, SetOnce, SetOnce, SetOnce, Kept, Kept, Kept, Kept}, "First queue", []string{OriginalQueue, OriginalID},
	},
	ExpiredAt: {rules{Kept, Kept, Kept, Set, Kept, Kept, Kept, Kept}, "When it expired", []string{ActualExpiry}},
	Path: {
		rules{Kept, TopicsOnly, Kept, Kept, Extended, TopicsOnly, Kept, TopicsOnly},
		"Bridges crossed",
		[]string{PathAnnotation},
	},
	Via:         {always(Extended), "Addresses it may return to", []string{message.ViaAnnotation}},
	DuplicateID: {rules{Kept, Kept, Kept, Kept, Checked, Kept, Kept, Kept}, "Duplicate ID", nil},
}

func always(rule Rule) (all rules) {
	for step := range all {
		all[step] = rule
	}
	return all
}

// Rule returns what the step does to a field.
func (s Step) Rule(f Field) Rule { return table[f].rules[s] }

// String returns the step's name in the manual.
func (s Step) String() string {
	return [Steps]string{"route", "move", "dead letter", "expiry", "bridge", "export", "history", "replay"}[s]
}

// String returns the field's name in the manual.
func (f Field) String() string { return table[f].title }

// fieldOf returns the field to which a message annotation belongs.
func fieldOf(key message.Encoded) Field {
	name := key.Name()
	for f := range Fields {
		for _, annotation := range table[f].annotations {
			if annotation == string(name) {
				return f
			}
		}
	}
	return Annotations
}
