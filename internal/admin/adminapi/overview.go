package adminapi

// These are the values of Overview.Health.
const (
	HealthOK       = "ok"
	HealthWarning  = "warning"
	HealthCritical = "critical"
)

// Overview is the cluster as one node sees it.
type Overview struct {
	// Health is HealthOK, HealthWarning or HealthCritical. Summary gives the reason in one sentence.
	Health  string `json:"health"`
	Summary string `json:"summary"`
	// Current reports that the node follows a leader and keeps up. Otherwise its answers may be out of date.
	Current bool         `json:"current"`
	Status  Status       `json:"status"`
	Nodes   []NodeHealth `json:"nodes"`
	Totals  Totals       `json:"totals"`
	// SuspendedRoutes names the suspended routes that the caller may see.
	SuspendedRoutes []string `json:"suspended_routes,omitempty"`
	// Attention counts the problems of queues, topics and their schedules in the caller's list of what needs attention.
	Attention int `json:"attention"`
	// Refused counts that list's entries about blocked outbox rows, and about clients that stay refused.
	Refused int `json:"refused"`
}

// NodeHealth is a member, and whether it serves.
type NodeHealth struct {
	Member
	// Serving reports that the member is up and that the node which answers has a connection to it.
	Serving bool `json:"serving"`
}

// Totals are sums over the whole cluster.
type Totals struct {
	Queues int `json:"queues"`
	Topics int `json:"topics"`
	// TemporaryQueues and TemporaryTopics count those of them that belong to a client's connection.
	TemporaryQueues int    `json:"temporary_queues"`
	TemporaryTopics int    `json:"temporary_topics"`
	Messages        uint64 `json:"messages"`
	Bytes           uint64 `json:"bytes"`
	Consumers       int    `json:"consumers"`
	Connections     uint64 `json:"connections"`
	// TemporaryConsumers counts the consumers of temporary addresses, such as a library's queue for answers.
	TemporaryConsumers int `json:"temporary_consumers"`
	// DeadLetters counts the messages in queues whose names begin with DLQ.
	DeadLetters uint64 `json:"dead_letters"`
	// InDeadLetterTargets counts the messages in the other queues to which policies send dead letters.
	InDeadLetterTargets uint64 `json:"in_dead_letter_targets"`
	// Prepared counts undecided prepared transactions, and InDoubt those of them that are older than a minute.
	Prepared int `json:"prepared"`
	InDoubt  int `json:"in_doubt"`
}

// History is a series of samples for charts, the oldest first. A node takes none while it has no leader. The
// type's name is part of the OpenAPI document.
type History struct {
	// Now is the node's clock, and Times are those of the samples, in milliseconds since 1970.
	Now   int64   `json:"now_ms"`
	Times []int64 `json:"times_ms"`
	// Step is the usual distance between two samples.
	Step int64 `json:"step_ms"`
	// Series has a value for each time. Names that end in _per_s are rates since the previous sample.
	Series map[string][]float64 `json:"series"`
}

// QueueRate is a queue or topic with its current message rates.
type QueueRate struct {
	Queue
	StoredRate   float64 `json:"stored_per_s"`
	ConsumedRate float64 `json:"consumed_per_s"`
}
