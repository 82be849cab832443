package oncetest

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// askLimit leaves time for the other nodes if one does not answer.
const askLimit = 2 * time.Second

// depth is Cluster.Depth on one node.
func (n *Node) depth(ctx context.Context, queue string) (int, error) {
	topic, name, isSubscription := strings.Cut(strings.TrimPrefix(queue, "topic://"), "::")
	if !isSubscription {
		q, _, err := n.api().Queue(ctx, queue)
		return int(q.Depth), err
	}
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	var found struct{ Subscriptions []struct{ Depth int } }
	query := url.Values{"where": {"topic=" + topic, "name=" + name}}
	err := adminapi.Call(ctx, n.Admin, http.MethodGet, "/api/v1/subscriptions?"+query.Encode(), nil, &found)
	depth := 0
	for _, s := range found.Subscriptions {
		depth += s.Depth
	}
	return depth, err
}
