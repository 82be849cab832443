package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/attention"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// InDoubtAfter is the age at which a prepared transaction deserves an operator's attention.
const InDoubtAfter = time.Minute

func (a *api) totalsOf(v *state.View) (t adminapi.Totals) {
	now := a.now().UnixMilli()
	all := v.Queues()
	for i := range all {
		q := &all[i]
		t.Messages = t.Messages + q.Depth
		t.Bytes = t.Bytes + q.Bytes
		t.Consumers = t.Consumers + q.Links
		if q.Topic {
			t.Topics++
		}
		if command.IsTemporary(q.Name) {
			t.TemporaryConsumers += q.Links
		}
		if command.IsTemporary(q.Name) && q.Topic {
			t.TemporaryTopics++
		} else if command.IsTemporary(q.Name) {
			t.TemporaryQueues++
		}
		if strings.HasPrefix(q.Name, command.DeadLetterPrefix) {
			t.DeadLetters += q.Depth
		}
	}
	for _, q := range DeadLetterTargets(v, now) {
		t.InDeadLetterTargets += q.Depth
	}
	t.Queues = len(all) - t.Topics
	for _, b := range v.Branches() {
		if b.Decided == 0 {
			t.Prepared++
			if now-b.Prepared >= InDoubtAfter.Milliseconds() {
				t.InDoubt++
			}
		}
	}
	return t
}

func (c caller) suspendedRoutes(v *state.View) (names []string) {
	for _, r := range v.SuspendedRoutes() {
		if c.canView(r.From) {
			names = append(names, r.Name)
		}
	}
	return names
}

// showOverview never waits for a barrier, and answers even if the node has no state to read.
func showOverview(a *api, w http.ResponseWriter, r *http.Request) error {
	ctx := acceptStale(r.Context())
	notReady := a.Node.Ready()["replica"]
	o := adminapi.Overview{Status: a.Node.Status(), Current: notReady == nil, Nodes: []adminapi.NodeHealth{}}
	cluster, err := a.Members.Cluster(ctx)
	if err == nil {
		o.Totals, err = Ask(ctx, a.Node.ReadStale, a.totalsOf)
	}
	if err == nil {
		o.SuspendedRoutes, err = Ask(ctx, a.Node.ReadStale, callerOf(r).suspendedRoutes)
	}
	var problems []state.Problem
	if err == nil {
		problems, err = Ask(ctx, a.Node.ReadStale, func(v *state.View) []state.Problem {
			return v.Problems(a.now().UnixMilli())
		})
	}
	var schedules []attention.Concern
	if err == nil {
		schedules, err = Ask(ctx, a.Node.ReadStale, callerOf(r).blockedSchedules)
	}
	o.Attention = len(callerOf(r).visibleProblems(problems, a.Monitor.StallTime())) + len(schedules)
	o.Refused = len(a.refusedClients(r, ""))
	connected := a.Monitor.Connected()
	for _, m := range cluster.Members {
		reached := m.Node == o.Status.Node || slices.Contains(connected, m.Node)
		// Up changes through the log, so it is unreliable without a leader. With safety off, only the leader is
		// marked as up.
		up := m.Up || !o.Current || o.Status.Safety == "off"
		o.Nodes = append(o.Nodes, adminapi.NodeHealth{Member: m, Serving: reached && up})
		o.Totals.Connections += m.Connections
	}
	o.Health, o.Summary = assess(&o, cmp.Or(notReady, err))
	return writeJSON(w, http.StatusOK, o)
}

// assess returns the health and a sentence about the worst problem. notReady is why this node cannot serve, or
// nil.
func assess(o *adminapi.Overview, notReady error) (health, summary string) {
	var down []string
	var behind string
	voters, serving := 0, 0
	for _, n := range o.Nodes {
		if n.Lag != nil && n.Lag.Unknown {
			behind = fmt.Sprintf("The standby %s has not confirmed a copy of the data yet.", n.Name)
		} else if n.Lag != nil && n.Lag.Seconds >= adminapi.StandbyLagLimit.Seconds() {
			behind = fmt.Sprintf("The standby %s is %.0f s behind.", n.Name, n.Lag.Seconds)
		}
		if !n.Serving {
			down = append(down, cmp.Or(n.Name, fmt.Sprint("node ", n.Node)))
		}
		if n.Role == "voter" {
			voters++
			if n.Serving {
				serving++
			}
		}
	}
	switch {
	case voters > 0 && serving <= voters/2:
		return adminapi.HealthCritical, fmt.Sprintf("This node reaches only %d of %d voting nodes, which is no majority: "+
			"it cannot send or deliver messages.", serving, voters)
	case notReady != nil && o.Status.Leader == 0 && o.Status.Recovering == "":
		return adminapi.HealthCritical,
			"This node has no leader: it cannot send or deliver messages until a majority elects one."
	case notReady != nil:
		return adminapi.HealthCritical,
			"This node cannot serve clients: " + strings.TrimPrefix(notReady.Error(), "oncemq: ") + "."
	case len(down) > 0:
		return adminapi.HealthWarning, fmt.Sprintf("%s %s down; the cluster still has a majority and serves clients.",
			strings.Join(down, " and "), map[bool]string{true: "is", false: "are"}[len(down) == 1])
	case behind != "":
		return adminapi.HealthWarning, behind
	case len(o.Status.Alarms) > 0:
		return adminapi.HealthWarning, "This node has an alarm: " + strings.TrimSuffix(o.Status.Alarms[0], ".") + "."
	case len(o.Status.PeerAlarms) > 0:
		return adminapi.HealthWarning, "Another node has an alarm: " + o.Status.PeerAlarms[0] + "."
	case o.Attention == 1 && o.Refused == 0:
		return adminapi.HealthWarning, "The cluster serves clients, but a queue or topic needs attention."
	case o.Attention > 0:
		return adminapi.HealthWarning,
			fmt.Sprintf("The cluster serves clients, but %d problems with queues or topics need attention.",
				o.Attention+o.Refused)
	case o.Refused > 0:
		return adminapi.HealthWarning, "The cluster is up, but it keeps refusing some clients or their messages."
	case o.Status.Safety == "off":
		return adminapi.HealthWarning,
			"Safety is off: the cluster confirms messages before they are replicated, and can lose them."
	case len(o.SuspendedRoutes) == 1:
		return adminapi.HealthWarning,
			"Route " + o.SuspendedRoutes[0] + " is suspended, because its owner lacks a permission."
	case len(o.SuspendedRoutes) > 1:
		return adminapi.HealthWarning,
			fmt.Sprintf("Route %s and %d more are suspended, because their owners lack permissions.",
				o.SuspendedRoutes[0], len(o.SuspendedRoutes)-1)
	case o.Totals.InDoubt == 1:
		return adminapi.HealthWarning, "A prepared transaction has waited over a minute for a decision."
	case o.Totals.InDoubt > 1:
		return adminapi.HealthWarning, fmt.Sprintf("%d prepared transactions have waited over a minute for a decision.",
			o.Totals.InDoubt)
	case len(o.Nodes) == 1:
		return adminapi.HealthOK, "The node is up and serving clients; as a single node, it has no replica."
	}
	return adminapi.HealthOK, fmt.Sprintf("All %d nodes are up, and every message is replicated.", len(o.Nodes))
}
