package apivalue

import (
	"fmt"
	"time"
)

// MessageSummary is a short description of a stored message, as text.
type MessageSummary struct {
	Queue    string `json:"queue"`
	Position string `json:"position"`
	// ID is nil if the message has none.
	ID *string `json:"id,omitempty"`
	// Count is the delivery count.
	Count   uint32 `json:"count"`
	Held    bool   `json:"held"`
	Delayed bool   `json:"delayed"`
	Bytes   int    `json:"bytes"`
	// Arrived is when it entered the queue, to the second. It is absent if it was stored below feature level 4.
	Arrived time.Time `json:"arrived,omitzero"`
	// Body has at most 60 characters.
	Body       string            `json:"body"`
	Properties map[string]string `json:"properties"`
	// Deaths are in order, the oldest first. From, Reason and Description are those of the last failure among them.
	Deaths      []Death `json:"deaths"`
	From        string  `json:"from"`
	Reason      string  `json:"reason"`
	Description string  `json:"description"`
	// Selector is set for a record of a history, and selects its message there. SubscriptionID is the ID of the
	// subscription that it has left, if any.
	Selector       string `json:"selector,omitempty"`
	SubscriptionID string `json:"subscription_id,omitempty"`
}

// Label names the message and its queue for people.
func (m *MessageSummary) Label() string {
	if m.ID == nil {
		return fmt.Sprintf("message %s in %s", m.Position, m.Queue)
	}
	return fmt.Sprintf("%.200s in %s", *m.ID, m.Queue)
}

// State returns waiting, held or delayed, for a message that is still in its queue.
func (m *MessageSummary) State() string {
	switch {
	case m.Held:
		return "held"
	case m.Delayed:
		return "delayed"
	}
	return "waiting"
}

// Death records that a message was dead-lettered, expired or moved out of a queue.
type Death struct {
	Queue       string    `json:"from"`
	Reason      string    `json:"reason"`
	Description string    `json:"description"`
	Time        time.Time `json:"time"`
	// Subscription is the ID of the topic's subscription that it left. Below feature level 3 it is not recorded.
	Subscription string `json:"subscription,omitempty"`
}
