package workers

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// proxy returns a proxy to a single node, and the setting that makes a driver use it.
func (r *run) proxy() (p *faultproxy.Proxy, nodes string) {
	p = &faultproxy.Proxy{Addr: "127.0.0.1:0", Target: r.site.addrs(r.client)[0]}
	r.check(p.Listen())
	r.Cleanup(p.Close)
	return p, "nodes=" + p.Addr
}

// produce has one client send count messages at once, each to its own queue, and returns its error.
func (r *run) produce(count int, settings ...string) string {
	r.Helper()
	own := []string{"to=" + r.out, fmt.Sprint("count=", count)}
	return r.launch("produce", append(own, settings...)).awaitEnd()
}

// connectionsNamed returns the connections that operators see under a name.
func (r *run) connectionsNamed(name string) []adminapi.Connection {
	r.Helper()
	var list struct{ Connections []adminapi.Connection }
	path := "/api/v1/connections?where=name%3D" + name
	r.check(adminapi.Call(r.Context(), r.site.Nodes[0].Admin, http.MethodGet, path, nil, &list))
	return list.Connections
}

func limitsFirstConnect(r *run) {
	p, nodes := r.proxy()
	p.SetBoth(faultproxy.Conditions{Stall: true})
	if r.produce(1, nodes, "timeout=1000") == "" {
		r.Error("no error from a node that never answers")
	}
	p.Refuse(true)
	if r.produce(1, nodes, "timeout=1000") == "" {
		r.Error("no error from a node that resets each connection")
	}
	r.wantDepth(r.out+"0", 0)
}

func limitsHeldSend(r *run) {
	full := r.out + "0"
	r.policy(full, settings{"max-messages": 1, "when-full": "hold"})
	if result := r.produce(1); result != "" {
		r.Fatalf("the first send failed: %s", result)
	}
	if r.produce(1, "timeout=1000") == "" {
		r.Error("no error from a queue that holds its senders")
	}
	r.wantDepth(full, 1)
}

func takesTurns(r *run) {
	var queues []string
	for i := range 20 {
		queues = append(queues, fmt.Sprint(r.out, i))
	}
	r.addUser()
	r.grant(queues...)
	r.cli("limit", "set", "shop", "connections=3")
	if result := r.produce(len(queues), login); result != "" {
		r.Errorf("the burst failed: %s", result)
	}
	for _, queue := range queues {
		r.wantDepth(queue, 1)
	}
}

// crossesSlowLink has an order that takes longer, in each direction, than any client's default for a silent node.
func crossesSlowLink(r *run) {
	const bytesPerSecond, seconds = 256 << 10, 6
	p, nodes := r.proxy()
	p.SetBoth(faultproxy.Conditions{Rate: bytesPerSecond})
	w := r.start(nodes, "silence=0")
	w.awaitSubscribed()
	r.orderLike(1, oncemq.Message{}, seconds*bytesPerSecond)
	copies := r.out + "_copies"
	w.next(1).do("resend", copies, 0).succeed()
	r.awaitDepth(copies, 1)
	w.wantNoErrors()
	w.stop()
}

func keepsProcessAlive(r *run) {
	w := r.launch("open", []string{"name=" + r.in})
	w.await("the client is open", func() bool { return w.connected == "true" })
	r.check(w.stdin.Close())
	r.pass(3000)
	if len(r.connectionsNamed(r.in)) == 0 {
		r.Error("the process has ended, or has closed its connection")
	}
	w.kill()
	w.awaitExit()
}

func knowsWhetherConnected(r *run) {
	p, nodes := r.proxy()
	w := r.start(nodes)
	w.awaitSubscribed()
	w.awaitConnected(true)
	p.Refuse(true)
	w.awaitConnected(false)
	p.Refuse(false)
	w.awaitConnected(true)
	w.stop()
}

// awaitConnected asks the worker's client until it gives that answer.
func (w *worker) awaitConnected(want bool) {
	w.r.Helper()
	w.connected = ""
	w.say("connected")
	w.await(fmt.Sprint("connected is ", want), func() bool {
		if w.connected == fmt.Sprint(!want) {
			w.connected = ""
			w.say("connected")
		}
		return w.connected == fmt.Sprint(want)
	})
}

// setsHeartbeat waits for more heartbeats than any client's default would give before the test's patience ends.
func setsHeartbeat(r *run) {
	const enough = 30
	w := r.start("name="+r.in, "heartbeat=1000")
	w.awaitSubscribed()
	counts := map[string][]uint64{} // the distinct byte counts of each connection
	w.await("an idle connection has carried its heartbeats", func() bool {
		for _, c := range r.connectionsNamed(r.in) {
			count := c.BytesIn
			if r.client.asksForHeartbeats {
				count = c.BytesOut
			}
			counts[c.ID] = slices.Compact(append(counts[c.ID], count))
			if len(counts[c.ID]) > enough {
				return true
			}
		}
		return false
	})
	w.stop()
}

func showsName(r *run) {
	unnamed := r.start()
	unnamed.awaitSubscribed()
	if len(r.connectionsNamed(r.client.program)) == 0 {
		r.Errorf("no connection has the default name %q", r.client.program)
	}
	unnamed.stop()

	name := r.in + ":2.1"
	first := r.start("name=" + name)
	first.awaitSubscribed()
	r.start("name=" + name).awaitSubscribed()
	consumers := 0
	for _, c := range r.connectionsNamed(name) {
		consumers += c.Consumers
		if strings.Contains(c.Client, name) {
			r.Errorf("the name has become the client ID %q", c.Client)
		}
	}
	if consumers < 2 {
		r.Errorf("%d of the two workers have the name", consumers)
	}
	if table := cluster.CLI(r, r.site.Nodes[0].Admin, "", "conn", "ls"); !strings.Contains(table, name) {
		r.Errorf("conn ls lacks the name:\n%s", table)
	}
	first.stop()
}
