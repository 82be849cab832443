package cli

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/metrics"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/refused"
	"github.com/oncemq/oncemq/internal/server"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// scrape returns /metrics for a node that has at least one series of every family. s is nil for a follower.
func scrape(t *testing.T, s *metrics.State) string {
	t.Helper()
	n := &metrics.Node{
		Status:  adminapi.Status{Certificates: []adminapi.Certificate{{For: "clients"}}},
		Replica: replica.Status{Peers: make([]replica.PeerStatus, 1), Standbys: make([]replica.StandbyLag, 1)},
		Server: server.Stats{
			Closed: map[string]uint64{"ended": 1}, Logins: map[server.Login]uint64{{}: 1},
			Protocols: map[string]uint64{"amqp": 1}, Faults: map[string]uint64{"amqp": 1},
			Memory: budget.Default().Usage(), Refusals: map[string]uint64{"login": 1},
			Blocked: []refused.Blocked{{Address: "out"}},
		},
		LoginSources: map[string]error{"ldap": nil},
		Ready:        map[string]error{"disk": nil},
		Events:       map[string]uint64{"raft.leader": 1},
	}
	w := httptest.NewRecorder()
	metrics.New().Serve(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil), n, s)
	return w.Body.String()
}

// stateWithQuota has a user for the series of quotas, a route and a bridge.
func stateWithQuota() *state.View {
	n := statetest.New(command.Level)
	n.Apply(&command.UserPut{Rule: command.UserNew, Name: "shop"}, &command.AccessPut{
		Subject: command.Subject{Name: "shop"}, Access: command.Access{Limits: command.Limits{Connections: 1}},
	})
	n.Apply(&command.QueueCreate{Name: "out"}, &command.QueueCreate{Name: "in"}, &command.BridgePut{
		Bridge: command.Bridge{Name: "b", From: command.BridgeEnd{Address: "out"}, To: command.BridgeEnd{Address: "in"}},
	})
	n.Apply(&command.RoutePut{Route: command.Route{Name: "r", From: "out", To: "in"}})
	n.Apply(&command.SchedulePut{Schedule: command.Schedule{Name: "s", To: "in", Owner: "nobody"}})
	n.Apply(&command.PolicyPut{
		Pattern: "other", Values: []command.PolicyValue{{Setting: command.DeadLetterAddress, Text: "out"}},
	})
	n.Apply(&command.PolicyPut{Pattern: "in", Values: []command.PolicyValue{
		{Setting: command.DefaultTTL, Number: 1}, {Setting: command.StallTime, Number: 1000},
	}})
	n.Apply(&command.QueueCreate{Name: "paid", Routing: command.Multicast},
		&command.SubscriptionCreate{Topic: "paid", Name: "mail", User: "shop", Shared: true},
		&command.PolicyPut{Pattern: "paid::mail", Values: []command.PolicyValue{{Setting: command.StallTime, Number: 1000}}},
		&command.Publish{Address: "paid", Message: message.AppendAMQPValue(nil, "unread")})
	n.Apply(&command.Publish{Address: "in", Message: message.AppendAMQPValue(nil, "expired")})
	n.Now += 2000
	n.Apply(&command.Publish{Address: "in", Message: message.AppendAMQPValue(nil, "unread")})
	return &n.Machine.View
}

// metricsTables describes what a leader serves, split into the node's own metrics and those of the replicated state.
func metricsTables(t *testing.T) string {
	follower, leader := scrape(t, nil), scrape(t, metrics.Look(stateWithQuota(), time.Now(), 0))
	put := regexp.MustCompile(`(?:\.put|\.by|histogram)\(\s*"(\w+)"`)
	for _, m := range put.FindAllStringSubmatch(sourceText(t, "internal/admin/metrics"), -1) {
		if !strings.Contains(leader, "# HELP oncemq_"+m[1]+" ") {
			t.Errorf("the sample node in scrape has no series of oncemq_%s", m[1])
		}
	}
	tables := map[string]*markdownTable{}
	titles := []string{"Node metrics", "Cluster metrics", "Queue metrics"}
	for _, title := range titles {
		tables[title] = newTable("Metric", "Type", "Labels", "Description")
	}
	family := regexp.MustCompile(`# HELP (oncemq_\w+) (.*)\n# TYPE \w+ (\w+)\n((?:\w.*\n)*)`)
	label := regexp.MustCompile(`[{,](\w+)="`)
	for _, m := range family.FindAllStringSubmatch(leader, -1) {
		name, help, kind, title := m[1], m[2], m[3], titles[1]
		labels := map[string]bool{}
		for _, l := range label.FindAllStringSubmatch(m[4], -1) {
			labels[inCode(l[1])] = true
		}
		delete(labels, inCode("le"))
		if strings.Contains(follower, "# HELP "+name+" ") {
			title = titles[0]
		} else if strings.HasPrefix(name, "oncemq_queue_") {
			title, labels[inCode("queue")] = titles[2], true
		}
		tables[title].row(inCode(name), kind, strings.Join(slices.Sorted(maps.Keys(labels)), ", "), prose(help))
	}
	var out strings.Builder
	for _, title := range titles {
		out.WriteString("## " + title + "\n\n" + tables[title].String() + "\n")
	}
	return out.String()
}
