package replica

import (
	"context"
	"errors"
	"time"
)

const (
	// queryActivity is the first byte of an activity query. Package recovery uses the lower values.
	queryActivity = 4
	// maxActivity is the maximum size of one node's answer, in bytes.
	maxActivity = 256 << 20
	// activityTimeout limits how long a node waits for its connections to answer.
	activityTimeout = 5 * time.Second
)

// AskActivity asks another node for a list of what its clients have open, and returns the answer of that node's
// [Options.Activity]. A node of an older version refuses.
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
