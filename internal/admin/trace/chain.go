package trace

import (
	"time"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
)

// The names of this file's types are part of the OpenAPI document.

// Chain tells what happened to the messages that have one ID, and to those that transactions and outboxes link to
// them.
type Chain struct {
	// Steps is a forest in reading order. The parent of a step is the last one before it with a lower Depth. For a
	// text, it lists the messages that contain it, the newest first.
	Steps []ChainStep `json:"steps"`
	// Truncated reports that messages were left out because of max-steps, or after 2 MiB of headers and properties.
	// MoreMatches reports that some of those have the ID.
	Truncated   bool `json:"truncated"`
	MoreMatches bool `json:"more_matches"`
	// Inconclusive reports that the search may have missed messages, because they kept moving between addresses.
	Inconclusive bool `json:"inconclusive"`
	// Searched counts the messages that were read.
	Searched uint64 `json:"searched"`
	// SkippedBodies counts the bodies in which a text may have been missed, because they are binary or above 1 MiB.
	SkippedBodies uint64 `json:"skipped_bodies,omitempty"`
	// HistoryOff names the searched addresses that keep no history, apart from temporary ones. Reach describes the
	// others, the shortest first. Both begin with the addresses of the steps.
	HistoryOff []string       `json:"history_off"`
	Reach      []HistoryReach `json:"reach"`
	// Restored is set if the cluster was restored within that reach. What left between the backup and then is missing.
	Restored time.Time `json:"restored,omitzero"`
	// NotSearched lists the addresses that the caller may view but not browse.
	NotSearched []SkippedQueue `json:"not_searched"`
	// Hidden names the searched addresses that have records which the caller may not read, whatever their IDs.
	Hidden []string `json:"hidden,omitempty"`
	// Prepared lists the messages with the ID that prepared transactions have sent. No queue has them yet.
	Prepared []PreparedSend `json:"prepared,omitempty"`
}

// PreparedSend is a message that reaches Queue only if its prepared transaction commits.
type PreparedSend struct {
	Queue string `json:"queue"`
	// XID names the transaction. It needs the view permission on the cluster.
	XID string `json:"xid,omitempty"`
}

// HistoryReach tells how far back the history of a queue or topic reaches.
type HistoryReach struct {
	Queue string `json:"queue"`
	// Since is the time of its oldest record, or the end of its last gap. It is absent if no message has left.
	Since time.Time `json:"since,omitzero"`
}

// These are the values of ChainStep.Via.
const (
	ViaSent   = "sent"
	ViaMoved  = "moved"
	ViaOutbox = "outbox"
)

// These are the values of ChainStep.Relation.
const (
	RelationSame = "same"
	RelationCopy = "copy"
)

// ChainStep is the stay of one message in one queue or topic.
type ChainStep struct {
	Depth int `json:"depth"`
	// Via is ViaSent if the parent's transaction sent the message, ViaOutbox if its handler did through an outbox, and
	// ViaMoved if the parent is the same message in an earlier queue. It is absent at depth 0. Unseen counts the stays
	// between the two that were not found. They ended with the message's last deaths.
	Via    string `json:"via,omitempty"`
	Unseen int    `json:"unseen,omitempty"`
	// Relation compares a step at depth 0 with the earlier ones that have its message ID. It is RelationSame if one is
	// the same message, as in another subscription. It is RelationCopy if a route, wildcard, bridge or replay may
	// explain the ID, and otherwise absent.
	Relation string `json:"relation,omitempty"`
	// Match is message-id, duplicate-id or correlation-id if that field has the ID that was asked for. It is
	// original-id for a copy whose IDs a replay or a client has made from it. A text can also be in the group-id,
	// subject, a property or the body.
	Match string `json:"match,omitempty"`
	// Passage is the text around the match, in a search for text.
	Passage string `json:"passage,omitempty"`
	// Message has the queue, position and arrival time of this stay, also if the message has left.
	Message apivalue.MessageSummary `json:"message"`
	// Replay names the replay that has made this copy, if any.
	Replay string `json:"replay,omitempty"`
	// Stored is where to read the whole message now.
	Stored MessageLocation `json:"stored"`
	// Subscriptions names the subscription that a topic's message has left, or up to ten in which it waits.
	// Subscribers counts all in which it waits. For a waiting message, both need the view permission.
	Subscriptions []string `json:"subscriptions,omitempty"`
	Subscribers   int      `json:"subscribers,omitempty"`
	// State is waiting, held, delayed or on-hold, or else the reason why it left, such as consumed.
	State string `json:"state"`
	// Due is when a delayed message's delivery time comes. It is absent for a redelivery delay.
	Due time.Time `json:"due,omitzero"`
	// Prepared reports that a prepared transaction has received the message, which stays until that is decided.
	Prepared bool `json:"prepared,omitempty"`
	// RoutedFrom is the address that the message was sent to, if a route has brought it here.
	RoutedFrom string `json:"routed_from,omitempty"`
	// Left is absent while the message is in the queue. To is the queue that it was moved to, if any.
	Left time.Time `json:"left,omitzero"`
	To   string    `json:"to,omitempty"`
	// User, Client and Transaction identify its consumer, and ClientName is what that calls itself. Attempts
	// counts its deliveries.
	User        string `json:"user,omitempty"`
	Client      string `json:"client,omitempty"`
	ClientName  string `json:"client_name,omitempty"`
	Transaction string `json:"transaction,omitempty"`
	Attempts    uint32 `json:"attempts,omitempty"`
	// SentBy and Commit identify the commits that sent and consumed it, as decimal numbers.
	SentBy string `json:"sent_by,omitempty"`
	Commit string `json:"commit,omitempty"`
	// Sent counts the messages that Commit sent. Missing is how many of them, at least, the search did not find.
	Sent    uint32 `json:"sent,omitempty"`
	Missing int    `json:"missing,omitempty"`
	// ConsumedWith lists the other messages that Commit consumed, if it sent any. Only the step that has its sends
	// lists them.
	ConsumedWith []apivalue.MessageSummary `json:"consumed_with,omitempty"`
	// Origin and Notes are sentences for people. They say why the chain breaks off before and after this step.
	Origin string   `json:"origin,omitempty"`
	Notes  []string `json:"notes,omitempty"`
}

// MessageLocation identifies a stored message. Queue may be the name of a history.
type MessageLocation struct {
	Queue       string `json:"queue"`
	Incarnation string `json:"incarnation"`
	Position    string `json:"position"`
}

// SkippedQueue is a queue that a search left out, and why.
type SkippedQueue struct {
	Queue string `json:"queue"`
	Error string `json:"error"`
}
