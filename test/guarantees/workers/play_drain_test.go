package workers

import (
	"net/http"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func (r *run) connections() []adminapi.Connection {
	r.Helper()
	var list struct{ Connections []adminapi.Connection }
	r.check(adminapi.Call(r.Context(), r.site.Nodes[0].Admin, http.MethodGet, "/api/v1/connections", nil, &list))
	return list.Connections
}

// drainWorkersNode starts to drain the node of the only consumer. It returns a function that reports the drain's end.
func (r *run) drainWorkersNode(grace time.Duration) (isDrained func() bool) {
	r.Helper()
	all := r.connections()
	id := all[slices.IndexFunc(all, func(c adminapi.Connection) bool { return c.Consumers > 0 })].Node
	node := r.site.Nodes[id-1]
	// A drained node closes its port, and its proxy must too. Some clients leave a node only if they cannot connect.
	node.Proxy.StopListening()
	cluster.CLI(r, node.Admin, "", "cluster", "drain", "--over=0s", "--timeout=0", "--grace="+grace.String())
	return func() bool {
		var s adminapi.NodeService
		r.check(adminapi.Call(r.Context(), node.Admin, http.MethodGet, "/api/v1/node", nil, &s))
		return s.Connections == 0
	}
}

func finishesInDrain(r *run) {
	const orders = 8
	r.order(orders)
	w := r.start("prefetch=3")
	a := w.next(1).send().sync()
	isDrained := r.drainWorkersNode(time.Hour)
	r.pass(1500) // a connection that is not waited for has been closed
	a.succeed()
	for order := 2; order <= orders; order++ {
		w.next(order).succeed()
	}
	w.await("the node is drained", isDrained)
}

func outlastsGrace(r *run) {
	r.order(2)
	a := r.start().next(1).send().sync()
	a.w.await("the node is drained", r.drainWorkersNode(time.Second))
	a.succeed()
}
