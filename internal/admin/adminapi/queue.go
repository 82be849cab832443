package adminapi

import (
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

// These are the kinds of a Queue.
const (
	KindQueue = "queue"
	KindTopic = "topic"
)

// Queue is a queue or a topic.
type Queue struct {
	Name string `json:"name"`
	Kind string `json:"kind"`
	// Depth counts all stored messages. InFlight counts those that a consumer or a prepared transaction holds,
	// and Delayed those that wait for their delivery time or a retry. OnHold counts those of the latter that wait for
	// an operator.
	Depth         uint64 `json:"depth"`
	InFlight      uint64 `json:"in_flight"`
	Delayed       uint64 `json:"delayed"`
	OnHold        uint64 `json:"on_hold,omitempty"`
	Bytes         uint64 `json:"bytes"`
	Consumers     int    `json:"consumers"`
	Subscriptions int    `json:"subscriptions"`
	// Mark changes whenever a message arrives, and if the address is created again. It is the same on all nodes.
	Mark string `json:"mark"`
	Ages
	// Stored, Delivered, Redelivered and Consumed count messages since the responding node started.
	Stored      uint64 `json:"stored"`
	Delivered   uint64 `json:"delivered"`
	Redelivered uint64 `json:"redelivered"`
	Consumed    uint64 `json:"consumed"`
	// Expired and Displaced likewise count the messages that it has dropped. Those in Displaced gave way to newer ones
	// in a ring or a last-value queue.
	Expired   uint64 `json:"dropped_expired"`
	Displaced uint64 `json:"dropped_displaced"`
	// NoSubscription likewise counts the messages of a topic that met no subscription. It ignores selectors.
	NoSubscription uint64 `json:"no_subscription"`
	// DuplicateIDs counts the duplicate IDs that it remembers. They reach back for OldestID seconds.
	DuplicateIDs uint64 `json:"duplicate_ids"`
	OldestID     uint64 `json:"oldest_id_s"`
	// Workable counts the messages that consumers hold or that a new consumer could take. Lists and topics lack it.
	Workable *uint64 `json:"workable,omitempty"`
	// A Paused address delivers nothing. A Full address refuses messages, or gives its senders no credit. A
	// Temporary address is deleted when its connection closes.
	Paused    bool `json:"paused"`
	Full      bool `json:"full"`
	Temporary bool `json:"temporary"`
	// HeldBack means that its senders wait because the cluster is short of memory or disk space. Heaviest marks the
	// address that uses the most of it.
	HeldBack bool `json:"held_back,omitempty"`
	Heaviest bool `json:"heaviest,omitempty"`
	// History is absent unless a policy turns it on.
	History *QueueHistory `json:"message_history,omitempty"`
}

// Ages is the JSON form of state.Ages.
type Ages struct {
	Due       uint64 `json:"age_s"`
	Waiting   uint64 `json:"oldest_s"`
	Unsettled uint64 `json:"unsettled_s"`
}

// Subscription describes a subscription of a topic. Name and Client are empty if it exists only while its
// consumer is attached.
type Subscription struct {
	ID        string `json:"id"`
	Topic     string `json:"topic"`
	Name      string `json:"name"`
	User      string `json:"user"`
	Client    string `json:"client"`
	Durable   bool   `json:"durable"`
	Shared    bool   `json:"shared"`
	Depth     uint64 `json:"depth"`
	InFlight  uint64 `json:"in_flight"`
	Consumers int    `json:"consumers"`
	Paused    bool   `json:"paused"`
	// SelectorText is equivalent to the subscription's selector, or empty.
	SelectorText string `json:"selector_text"`
	Ages
	// ExpiresIn is the time in seconds until subscription-expiry deletes it. It is absent unless that time is running.
	ExpiresIn *uint64 `json:"expires_in_s,omitempty"`
	// Undeclarable is true if it is durable, and has settings that only a consumer can ask for, such as no-local.
	Undeclarable bool `json:"undeclarable,omitempty"`
	// Implicit is true if a reader of TOPIC::NAME has created it, and creating it again can still add a selector.
	Implicit bool `json:"implicit,omitempty"`
	// Declared is true if an operator has created it, or created it again. No client can then replace or delete it.
	Declared bool `json:"declared"`
	// Mark is that of its topic.
	Mark string `json:"mark"`
}

// CheckName validates the name of a new queue, so that an invalid name is refused before it reaches the log.
func CheckName(name string) error {
	why := ""
	switch {
	case name == "" || len(name) > command.NameLimit(name):
		why = fmt.Sprintf("it has %d bytes", len(name))
	case !utf8.ValidString(name):
		why = "it isn't UTF-8"
	case strings.HasPrefix(name, "$"):
		why = "names that begin with $ are reserved for the broker"
	case strings.ContainsFunc(name, unicode.IsControl):
		why = "it has control characters"
	default:
		return nil
	}
	return fmt.Errorf(
		"queue name %.60q: %s; allowed: 1 to %d bytes of UTF-8 without control characters, not beginning with $",
		name, why, command.MaxName)
}

// WrongKind returns the error for an address that is of kind is, where a request or command expects want.
func WrongKind(name, is, want string) error {
	return &StatusError{
		Code: http.StatusConflict,
		Text: fmt.Sprintf("%.300q is a %s, not a %s; nothing was changed: see oncemq %s --help", name, is, want, is),
	}
}

// DuplicateIDs is the response to GET /api/v1/queues/NAME/duplicates.
type DuplicateIDs struct {
	Address string `json:"address"`
	// IDs is the number of remembered IDs. Oldest and Newest are the times at which the first and the last of
	// them were stored.
	IDs    uint64     `json:"ids"`
	Oldest *time.Time `json:"oldest,omitempty"`
	Newest *time.Time `json:"newest,omitempty"`
	// These come from the address's policies. It remembers up to MaxIDs IDs, each for RetentionMS milliseconds.
	// MaxIDs is 2^53 if only memory limits their number. OnDuplicate is "skip" or "reject".
	MaxIDs      uint64 `json:"max_ids"`
	RetentionMS int64  `json:"retention-ms"`
	OnDuplicate string `json:"on-duplicate"`
	// Known reports whether the ID in the request is remembered.
	Known *bool `json:"known,omitempty"`
}

// NewSubscription describes a durable subscription to create.
type NewSubscription struct {
	Name string `json:"name"`
	// User is the owner, whose consumers alone can read it. The default is the caller.
	User string `json:"user,omitempty"`
	// Client is the client ID of its consumers. Without one, the subscription is shared between all of the owner's
	// clients.
	Client   string `json:"client,omitempty"`
	Shared   bool   `json:"shared,omitempty"`
	Selector string `json:"selector,omitempty"`
}

// CreatedSubscription is the answer to a NewSubscription.
type CreatedSubscription struct {
	Topic string `json:"topic"`
	Name  string `json:"name"`
	User  string `json:"user"`
	// Existed reports that an equal subscription was already there.
	Existed bool `json:"existed"`
	// MadePermanent reports that the subscription is no longer deleted when it lacks consumers.
	MadePermanent bool `json:"made_permanent,omitempty"`
}

// SubscriptionOwner names the user that gets a subscription.
type SubscriptionOwner struct {
	User string `json:"user"`
}

// QueuesWithMessages lists the queues and topics that are not empty.
func QueuesWithMessages() Listing[Queue] {
	return ListQueues().With(IsPositive(&FieldsOf[Queue]().Depth))
}

// CheckNoStraySpace returns a *StatusError if a new name has white space at an end, which comes from copying.
func CheckNoStraySpace(name string) error {
	if trimmed := input.Trim(name); trimmed != name {
		return BadRequest(fmt.Errorf("%.300q begins or ends with a space; write %.300q", name, trimmed))
	}
	return nil
}
