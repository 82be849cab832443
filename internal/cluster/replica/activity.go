package replica

import (
	"context"
	"errors"
	"time"
)

const (
	// queryActivity is the first byte of the question. Package recovery uses the kinds below it.
	queryActivity = 4
	// maxActivity is the longest list of one node, in bytes.
	maxActivity = 256 << 20
	// activityTimeout limits how long a node waits for its connections to answer.
	activityTimeout = 5 * time.Second
)

// AskActivity asks another node for one list of what its clients have open, and returns what its [Options.Activity]
// answered. A node of an older version refuses. The end of ctx ends the call.
func (r *Replica) AskActivity(ctx context.Context, node uint64, list string) ([]byte, error) {
	return r.peers.Query(ctx, node, append([]byte{queryActivity}, list...), maxActivity)
}

// activityFor answers AskActivity.
func (s *source) activityFor(list string) ([]byte, error) {
	if s.activity == nil {
		return nil, errors.New("this node serves no clients")
	}
	ctx, cancel := context.WithTimeout(context.Background(), activityTimeout)
	defer cancel()
	return s.activity(ctx, list)
}
