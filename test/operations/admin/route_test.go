package admin

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestRouteIsExportedAndExplainsAFullTarget(t *testing.T) {
	t.Parallel()
	c, ctx := cluster.Start(t, 1), limited(t)
	for _, line := range []string{
		"user add alice --role client --password-file -", "queue create orders", "queue create audit",
		"policy set audit max-messages=1", "route add tap --from orders --to audit --copy --selector JMSXUserID='alice'",
	} {
		run(t, c, line)
	}
	file := filepath.Join(t.TempDir(), "definitions.yaml")
	c.Check(os.WriteFile(file, []byte(run(t, c, "def export")), 0o600))
	run(t, c, "route rm tap")
	wantText(t, run(t, c, "def apply "+file), "add route tap")
	wantText(t, run(t, c, "def apply "+file), "nothing to change")
	wantText(t, try(t, c.Nodes[0], "queue rm audit --yes"), `route tap uses "audit"`)

	_, s := openSession(t, c, 0, "alice", "a")
	orders := newSender(t, s, "orders")
	c.Check(orders.Send(ctx, oncemq.NewText("first")))
	wantText(t, orders.Send(ctx, oncemq.NewText("second")), `"audit" is full`)
	why := run(t, c, "queue why orders")
	wantText(t, why, "orders has 1 messages")
	wantText(t, why, `route tap copies new messages from "orders" to "audit"`)
	wantText(t, why, `its routes lead to "audit", which is full`)
	_, metrics := fetch(t, c, "/metrics")
	wantText(t, string(metrics), `oncemq_route_messages_total{route="tap"} 1`)

	wantText(t, try(t, c.Nodes[0], "route set tap --owner alice"), "route tap is suspended")
	wantText(t, run(t, c, "queue why audit"), "its owner alice needs manage on orders")
	c.Check(orders.Send(ctx, oncemq.NewText("third")))
	wantText(t, run(t, c, "check cluster"), "suspended routes: tap")
	wantText(t, run(t, c, "events"), "queue.route-suspended")
	_, overview := fetch(t, c, "/api/v1/overview")
	wantText(t, string(overview), "suspended_routes")
	c.Check(os.WriteFile(file, []byte("queues: [orders]"), 0o600))
	wantText(t, try(t, c.Nodes[0], "def diff "+file), "route tap is suspended")

	run(t, c, "route set tap --owner= --copy=false")
	wantText(t, run(t, c, "events"), "queue.route-resumed")
	wantText(t, try(t, c.Nodes[0], "msg move audit orders"), `nobody reads "orders": route tap moves`)
}

func TestWhyInJSONHasTheRouteNotes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	for _, line := range []string{"queue create a", "queue create b", "route add r --from a --to b --copy"} {
		run(t, c, line)
	}
	wantText(t, run(t, c, "queue why a -o json"), `"route_notes"`)
}
