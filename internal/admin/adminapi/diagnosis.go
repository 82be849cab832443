package adminapi

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/admin/trace"
)

// Source is the admin API as one caller sees it. A command supplies a [Client] of a remote node. The server supplies
// one that calls its own operations with the credentials of the request that it is answering.
type Source interface {
	Call(ctx context.Context, method, path string, body, answer any) error
	Browse(ctx context.Context, b Browse, fn func(*Message) error) (Slice, error)
}

// Scan limits a diagnosis that reads many messages. The zero value reads all of them.
type Scan struct {
	// After is the Next of an earlier result, or empty to start at the beginning.
	After string
	// Until, unless zero, is the time after which no further batch is read. The first batch is always read.
	Until time.Time
}

// Explanation tells why the messages of a queue or topic are waiting.
type Explanation struct {
	Name      string `json:"name"`
	Depth     uint64 `json:"depth"`
	InFlight  uint64 `json:"in_flight"`
	Consumers int    `json:"consumers"`
	// Reasons are sentences for people. They include the node's alarms if the caller may view the cluster.
	Reasons []string `json:"reasons"`
	// RouteNotes repeats the reasons that only describe a route, and do not explain why a message waits.
	RouteNotes []string `json:"route_notes,omitempty"`
	// Failing counts the failing messages, Retrying those in back-off, and OnHold those that wait for an operator.
	// Retries has the first failing ones, or the first on hold if not all fit, if the caller may browse.
	Failing  uint64         `json:"failing,omitempty"`
	Retrying uint64         `json:"retrying,omitempty"`
	OnHold   uint64         `json:"on_hold,omitempty"`
	Retries  []WaitingRetry `json:"retries,omitempty"`
	// Settings are those that policies set for the address, and then those for single subscriptions of it.
	Settings []Origin `json:"settings"`
	// SafeArrivals is how many messages can arrive before a ring or a last-value key may drop some, if it has either.
	SafeArrivals *uint64 `json:"safe_arrivals,omitempty"`
}

// UserRemoval holds the facts that an operator should know before deleting a user.
type UserRemoval struct {
	// Subscriptions lists the user's durable subscriptions that the caller may view. Transactions lists its
	// prepared transactions and heuristic outcomes. Both survive the deletion, and keep the name from being
	// used for a new user, unless that is meant to inherit them.
	Subscriptions []Subscription `json:"subscriptions"`
	Transactions  []Transaction  `json:"transactions"`
	// Routes names the user's routes that the caller may view. They stay too, and are suspended.
	Routes []string `json:"routes,omitempty"`
	// Schedules does the same for its schedules.
	Schedules []string `json:"schedules,omitempty"`
	// LastAdministrator reports that the user may manage the cluster, and that no other user with a password or
	// API token may.
	LastAdministrator bool `json:"last_administrator"`
	// Warnings states these facts as sentences. It also has one about client certificates, if the node takes any.
	Warnings []string `json:"warnings"`
}

// OwnsAnything reports whether the user has a subscription, a transaction, a route or a schedule that would stay.
func (r *UserRemoval) OwnsAnything() bool {
	return len(r.Subscriptions)+len(r.Transactions)+len(r.Routes)+len(r.Schedules) > 0
}

// These types are also parts of a [trace.Chain].
type (
	MessageSummary = apivalue.MessageSummary
	Death          = apivalue.Death
	SkippedQueue   = trace.SkippedQueue
)

// DeadLetterGroup counts the messages with one source and reason whose descriptions differ at most in numbers and IDs.
// If they do differ, its description has * for each of those. Its time is that of the last message.
type DeadLetterGroup struct {
	Death
	Messages int `json:"messages"`
	// Example is the description of the first message.
	Example string `json:"example"`
}

// DeadLetters lists the groups of a dead-letter queue, the largest first.
type DeadLetters struct {
	Groups []DeadLetterGroup `json:"groups"`
	// End marks the end that the queue had before they were counted, for a Retry.
	End string `json:"end,omitempty"`
	// Advice has a sentence for each source whose policy uses up all attempts within seconds.
	Advice []string `json:"advice,omitempty"`
	// Next is set if the scan ran out of time. It continues the scan as Scan.After.
	Next string `json:"next,omitempty"`
}

// Trace lists the stored messages that have one ID.
type Trace struct {
	Messages []MessageSummary `json:"messages"`
	// NotSearched lists the queues that the caller may view but not browse.
	NotSearched []SkippedQueue `json:"not_searched"`
	// Next is set if the scan ran out of time. It continues the scan as Scan.After.
	Next string `json:"next,omitempty"`
}

// These are the default thresholds of a Check.
const (
	DefaultCertDays = 14
	DefaultMinFree  = 10
)

// Check selects a health check and its thresholds.
type Check struct {
	// Name is node, ready, cluster, standby, cert, disk or queue.
	Name string
	// Days is how long every certificate must remain valid (cert).
	Days uint64
	// MinFree is the percentage of the disk that must be free (disk).
	MinFree uint64
	// Queue and the limits below are for the check queue. A nil MaxDepth and a zero MaxAge mean no limit.
	Queue        string
	MaxDepth     *uint64
	MaxAge       time.Duration
	MinConsumers uint64
}

// These are the statuses of a Finding.
const (
	CheckOK       = "OK"
	CheckCritical = "CRITICAL"
	CheckUnknown  = "UNKNOWN"
)

// Finding is the result of a Check.
type Finding struct {
	Check string `json:"check"`
	// Status is CheckOK, CheckCritical or CheckUnknown.
	Status string             `json:"status"`
	Text   string             `json:"text"`
	Values map[string]float64 `json:"values"`
	// Parts has the details of a check that covers several subjects.
	Parts []FindingPart `json:"parts,omitempty"`
	// Advice has sentences that do not affect the status.
	Advice []string `json:"advice,omitempty"`
}

// FindingPart is one line of a Finding's details. Its fields are as in Finding.
type FindingPart struct {
	Check  string `json:"check"`
	Status string `json:"status"`
	Text   string `json:"text"`
}

// AttentionList is the name of the list of what needs attention.
const AttentionList = "attention"

// ProblemReasons is the part of the list of an address's problems that is not paged.
type ProblemReasons struct {
	// Reasons has the sentences that "why" prints about the address itself.
	Reasons []string `json:"reasons"`
}
