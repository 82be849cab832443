package peer

import (
	"context"
	"fmt"
)

// Query sends a query to a node's [Source.OpenQuery] on a new connection, and returns the answer. It returns
// ErrFrame if the answer has more than limit bytes.
func (n *Network) Query(ctx context.Context, node uint64, query []byte, limit int) (answer []byte, err error) {
	conn, err := n.Fetch(ctx, node)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	err = conn.Query(query, func(b []byte) error {
		if answer = append(answer, b...); len(answer) > limit {
			return fmt.Errorf("%w: an answer of more than %d bytes", ErrFrame, limit)
		}
		return nil
	})
	return answer, err
}
