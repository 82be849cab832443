package replica

import (
	"context"
	"errors"
	"time"
)

const (
	// queryActivity is the first byte of an activity query, which asks a node what its clients have open. The
	// queries of package recovery start with lower values.
	queryActivity = 4
	// maxActivity is the maximum size of one node's answer, in bytes.
	maxActivity = 256 << 20
	// activityTimeout limits how long a node waits for its connections to answer.
	activityTimeout = 5 * time.Second
)

// AskActivity asks another node what its clients have open, and returns the answer of that node's
// [Options.Activity]. list names the list that is wanted, and is passed to that function unchanged. A node of
// an older version refuses the query.
func (r *Replica) AskActivity(ctx context.Context, node uint64, list string) ([]byte, error) {
	return r.peers.Query(ctx, node, append([]byte{queryActivity}, list...), maxActivity)
}

// activityFor answers another node's AskActivity.
func (s *source) activityFor(list string) ([]byte, error) {
	if s.activity == nil {
		return nil, errors.New("this node serves no clients")
	}
	ctx, cancel := context.WithTimeout(context.Background(), activityTimeout)
	defer cancel()
	return s.activity(ctx, list)
}
