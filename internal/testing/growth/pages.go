package growth

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/refused"
)

// pages returns an operation for each GET route of the admin API that reads the state. The word before the first space
// of its name is the route's ID.
func pages() []operation {
	return []operation{
		page("listQueues", 0, "queues?limit=5&offset=20"),
		page("listQueues as in queue ls", 0, "queues?limit=5&offset=20&where=kind%3Dqueue&sort=&fields=name,depth"),
		page("listQueueRates", 0, "queue-rates?limit=5&sort=name"),
		page("getQueue", 0, "queues/"+queue),
		page("getQueue with serial groups", serialConsumers, "queues/"+serialQueue),
		page("getQueue of a history", 0, "queues/"+command.HistoryName(keptQueue)),
		page("getDuplicateIDs", 0, "queues/"+deepQueue+"/duplicates"),
		page("listReplays", 0, "queues/"+keptQueue+"/replays"),
		page("browseMessages", 0, "queues/{stocked}/messages"),
		page("listMessagePreviews", 0, "queues/{stocked}/previews"),
		page("getMessagePreview", 0, "queues/{stocked}/previews/1"),
		page("explainDeadLetters", 0, "queues/{stocked}/dead-letters"),
		page("checkQueue", 0, "queues/{stocked}/check"),
		page("getAddressPolicy", 0, "addresses/"+queue+"/policy"),
		page("getPolicy", 0, "policies/full.%23"),
		page("getUserAccess", 0, "users/"+user+"/access"),
		page("listUserPermissions", 0, "users/"+user+"/permissions?address="+queue),
		page("getRole", 0, "roles/"+command.RoleClient),
		page("getRoute", 0, "routes/{route}"),
		page("getSchedule", 0, "schedules/{schedule}"),
		page("getBridge", 0, "bridges/{bridge}"),
		page("getOutcome", 0, "outcomes/{session}%2F1"),
		page("getIdentity", 0, "session"),
		page("listConsumers of a queue", 0, "consumers?where=address%3D"+groupedQueue),
		page("listSubscriptions of a topic", 0, "subscriptions?where=topic%3D"+topic),
		page("listBridgeEnds", 0, "bridge-ends?limit=1"),
		page("listQueues that start with a name", 0, "queues?where=kind%3Dqueue&where=name~%5E"+queue),
		page("listSubscriptions", 0, "subscriptions?limit=5&offset=5"),
		page("listConsumers", 0, "consumers?limit=5&offset=5"),
		page("listPreparedTransactions", 0, "transactions?limit=5"),
		page("listPolicies", 0, "policies?limit=5"),
		page("listUsers", 0, "users?limit=5"),
		page("listRoles", 0, "roles?limit=5"),
		page("listRoutes", 0, "routes?limit=5"),
		page("listSchedules", 0, "schedules?limit=5"),
		page("listBridges", 0, "bridges?limit=5"),
		page("explainQueue", 0, "queues/{stocked}/why"),
		page("listRetries", 0, "queues/{stocked}/retries"),
		page("listProblems", 0, "queues/{stocked}/problems"),

		// The answers of these depend on every object of some kinds.
		page("listQueues by depth", addresses|subscriptions|allConsumers, "queues?limit=5&sort=-depth"),
		page("listQueues that contain a text", addresses|subscriptions|allConsumers, "queues?limit=5&search=order"),
		page("listAttention", addresses|subscriptions|allConsumers, "attention"),
		page("getOverview", addresses|subscriptions|allConsumers|prepared|policies, "overview"),
		page("listDeadLetterTargets", policies, "dead-letter-targets"),

		// These read their whole list, although they show only a page of it.
		page("listConnections", connections|relays, "connections?limit=5"),
		page("listHistories", histories, "histories?limit=5"),
		page("listLeftovers", users, "leftovers?limit=5"),
	}
}

// page returns an operation that measures a GET request for a path below /api/v1.
func page(name string, visits dimension, path string) operation {
	return operation{"page/" + name, visits, func(b *broker) {
		api, w := b.api(), httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1/api/v1/"+b.fill(path), nil)
		b.measure(func() { api.ServeHTTP(w, r) })
		b.check(w.Code == http.StatusOK, w.Body)
	}}
}

// fill creates the object that a path names in braces, and returns the path with its name.
func (b *broker) fill(path string) string {
	before, rest, _ := strings.Cut(path, "{")
	object, after, _ := strings.Cut(rest, "}")
	switch object {
	case "stocked":
		return before + b.stocked() + after
	case "route":
		put := b.routePut()
		b.must(put)
		return before + put.Route.Name + after
	case "schedule":
		return before + b.newSchedule() + after
	case "bridge":
		return before + b.newBridge() + after
	case "session":
		return before + b.session(b.conn).String() + after
	}
	return path
}

// api returns the broker's admin API, in which every caller may do everything.
func (b *broker) api() http.Handler {
	if b.handler == nil {
		n := adminNode{b: b}
		b.handler = admin.Handler(admin.Config{
			Dev: true, Node: n, Members: n, Monitor: n, Diagnoses: diagnose.Service{}, Codec: diagnose.Service{},
			RequestTimeout: time.Hour,
			Activity:       func(context.Context) (gateway.Activity, error) { return gateway.Activity{}, nil },
		})
	}
	return b.handler
}

// adminNode is the broker as the admin API sees it. The embedded interfaces are nil.
type adminNode struct {
	admin.Node
	admin.Members
	admin.Monitor
	b *broker
}

func (n adminNode) Read(_ context.Context, fn func(*state.View)) error {
	fn(&n.b.Machine.View)
	return nil
}

func (n adminNode) ReadStale(ctx context.Context, fn func(*state.View)) error { return n.Read(ctx, fn) }

func (n adminNode) Request(_ context.Context, c command.Command) (command.Effect, error) {
	return n.b.must(c), nil
}

func (n adminNode) Message(dst []byte, inc command.Incarnation, position uint64) ([]byte, error) {
	return n.b.Message(dst, inc, position)
}

func (n adminNode) ClusterTime(time.Time) time.Time                 { return time.UnixMilli(n.b.Now) }
func (adminNode) Status() adminapi.Status                           { return adminapi.Status{Node: 1, Leader: 1} }
func (adminNode) Ready() map[string]error                           { return nil }
func (adminNode) Cluster(context.Context) (adminapi.Cluster, error) { return adminapi.Cluster{}, nil }
func (adminNode) StallTime() time.Duration                          { return time.Minute }
func (adminNode) Blocked() []refused.Blocked                        { return nil }
func (adminNode) Refusals() []refused.Series                        { return nil }
func (adminNode) Connected() []uint64                               { return nil }
func (adminNode) Rates(string) (stored, consumed float64)           { return 0, 0 }
