package adminapi

// These are the media types of responses.
const (
	JSONType    = "application/json"
	LinesType   = "application/x-ndjson"
	ProblemType = "application/problem+json"
)

// Problem is the body of every error (RFC 9457).
type Problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	// Detail explains what happened and what to do next.
	Detail string `json:"detail"`
}

// Done is the response to a change.
type Done struct {
	Name string `json:"name"`
	// Existed reports that the object already existed. For a sent message, it reports a duplicate.
	Existed bool `json:"existed"`
	// DeadLetter is the reason for which a sent message has become a dead letter at once, if it has.
	DeadLetter string `json:"dead_letter,omitempty"`
	// Unmatched reports that a sent message matches no subscription of its topic. A route or a wildcard may take it.
	Unmatched bool `json:"unmatched,omitempty"`
	// Removed counts the messages or duplicate IDs that were removed.
	Removed uint64 `json:"removed"`
	// MadePermanent reports that the queue is no longer deleted when it lacks consumers.
	MadePermanent bool `json:"made_permanent,omitempty"`
}

// MaxPage is the maximum number of items in a page of a list.
const MaxPage = 10_000
