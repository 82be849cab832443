package peer

import (
	"context"
	"fmt"
)

// Query sends a question to a node's [Source.OpenQuery] on a connection of its own, and returns the answer. An answer
// of more than limit bytes is ErrFrame.
func (n *Network) Query(ctx context.Context, node uint64, question []byte, limit int) (answer []byte, err error) {
	conn, err := n.Fetch(ctx, node)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	err = conn.Query(question, func(b []byte) error {
		if answer = append(answer, b...); len(answer) > limit {
			return fmt.Errorf("%w: an answer of more than %d bytes", ErrFrame, limit)
		}
		return nil
	})
	return answer, err
}
