package migrate

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/migrate"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// This file is the operator who follows docs/moving/README.md.

// bridgePoll is the time between two looks at bridges, which take seconds to start and to finish.
const bridgePoll = 250 * time.Millisecond

func (r *run) api(method string, body, answer any, path ...string) {
	r.t.Helper()
	r.check(adminapi.Call(r.t.Context(), r.node.Nodes[0].Admin, method, adminapi.Path(path...), body, answer))
}

func (r *run) cli(args ...string) { cluster.CLI(r.t, r.node.Nodes[0].Admin, "", args...) }

func (r *run) newQueues() (all []held) {
	var list struct{ Queues []adminapi.Queue }
	r.api(http.MethodGet, nil, &list, "queues")
	for _, q := range list.Queues {
		all = append(all, held{Name: q.Name, Depth: int(q.Depth), Busy: q.Consumers > 0 || q.InFlight > 0})
	}
	return all
}

func (r *run) bridges() []adminapi.Bridge {
	var list struct{ Bridges []adminapi.Bridge }
	r.api(http.MethodGet, nil, &list, "bridges")
	return list.Bridges
}

// translate names the addresses that clients have created.
func (m *move) translate(ctx context.Context) (*migrate.Result, error) {
	source := files(map[string]string{"broker.xml": m.xml})
	for _, q := range m.queues {
		switch {
		case !q.created || strings.Contains(m.xml, `<address name="`+q.address.Name+`"`):
		case q.address.Topic:
			source.Topics = append(source.Topics, q.address.Name)
		default:
			source.Queues = append(source.Queues, q.name)
		}
	}
	if m.broker == "artemis" {
		return migrate.Artemis(ctx, source, []string{"broker.xml"})
	}
	return migrate.ActiveMQ(ctx, source, []string{"broker.xml"})
}

// moveConsumers takes steps 1 and 2.
func (r *run) moveConsumers() {
	r.node = startMigrated(r.t, r.report)
	r.newPorts = map[string]string{}
	for _, protocol := range r.protocols {
		r.newPorts[protocol] = r.node.Nodes[0].AMQP
	}
	for _, q := range r.queues {
		if from := q.names[0]; q.client != "" && q.created {
			r.cli("sub", "create", from.Name, from.Subscription, "--client-id", q.client, "--selector", from.Selector)
		}
	}
	if r.broker == "artemis" {
		r.check(r.ask(step{Verb: "allow-redelivery"}, nil))
	}
	r.bridgeAll()
}

// bridgeAll gives each old queue a bridge, and waits until all messages have crossed.
func (r *run) bridgeAll() {
	for _, q := range r.oldQueues() {
		if !slices.Contains(r.bridged, q.Name) {
			r.addBridge(q)
		}
	}
	r.awaitBridges("the old queues are empty", func() bool {
		return !slices.ContainsFunc(r.oldQueues(), func(q held) bool { return q.Depth != 0 })
	})
}

func (r *run) addBridge(q held) {
	from := q.Name
	if q.Address != q.Name {
		from = q.Address + "::" + q.Name
	}
	spec := adminapi.BridgeSpec{
		From: "amqp://" + r.oldPorts["amqp"] + "/" + from, To: q.Name, SkipRoutes: true, RequireBody: r.broker == "activemq",
	}
	renamed := slices.IndexFunc(r.queues, func(known queue) bool { return known.address.Name == q.Name })
	switch {
	case renamed >= 0 && r.queues[renamed].name != q.Name: // a sender has created q beside it
		spec.To = r.queues[renamed].name
	case slices.Contains(r.report.Definitions.Queues, q.Name):
	case slices.ContainsFunc(r.queues, func(known queue) bool { return known.name == q.Name && known.client != "" }):
		spec.To = from
		spec.SkipRoutes = false
	default:
		r.cli("queue", "create", q.Name)
	}
	r.api(http.MethodPut, spec, nil, "bridges", fmt.Sprint("b", len(r.bridged)))
	r.bridged = append(r.bridged, q.Name)
}

func (r *run) awaitBridges(what string, done func() bool) {
	deadline := time.Now().Add(testkit.Patience)
	for tick := time.Tick(bridgePoll); !done(); {
		if now := <-tick; now.After(deadline) {
			r.t.Fatalf("step %d waited in vain until %s: %+v\n%+v", len(r.outcomes), what, r.oldQueues(), r.bridges())
		}
	}
}

// finishBridges takes the end of step 3, and step 4.
func (r *run) finishBridges() {
	for _, b := range r.bridges() {
		b.UntilEmpty = true
		r.api(http.MethodPut, b.BridgeSpec, nil, "bridges", b.Name)
	}
	r.awaitBridges("the bridges are done", func() bool {
		return !slices.ContainsFunc(r.bridges(), func(b adminapi.Bridge) bool { return b.State != "done" })
	})
	for _, b := range r.bridges() {
		r.api(http.MethodDelete, nil, nil, "bridges", b.Name)
	}
}
