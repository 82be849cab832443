// Package definitions describes a cluster's queues, topics, subscriptions, policies, roles, users, routes, schedules
// and bridges in one file, and computes the admin API requests that make a cluster match that file. The file contains
// no secrets: passwords and tokens are neither read nor changed.
package definitions

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input/yamldoc"
)

// File is the content of a definitions file. Its maps are keyed by name, or by pattern for policies.
type File struct {
	Queues        []string                         `json:"queues,omitempty"`
	Topics        []string                         `json:"topics,omitempty"`
	Subscriptions []Subscription                   `json:"subscriptions,omitempty"`
	Policies      map[string]adminapi.Settings     `json:"policies,omitempty"`
	Roles         map[string]adminapi.Access       `json:"roles,omitempty"`
	Users         map[string]adminapi.Access       `json:"users,omitempty"`
	Routes        map[string]adminapi.RouteSpec    `json:"routes,omitempty"`
	Schedules     map[string]adminapi.ScheduleSpec `json:"schedules,omitempty"`
	Bridges       map[string]adminapi.BridgeSpec   `json:"bridges,omitempty"`

	source yamldoc.Node // what Parse has read

	// Export fills these in.
	found     map[string]adminapi.Queue                 // all addresses
	histories []adminapi.Queue                          // those that have records
	durable   map[subscriptionKey]adminapi.Subscription // all durable subscriptions
	hasUser   map[string]bool                           // all users, also external ones
	hasSecret map[string]bool                           // the users that have a password or a valid API token
	level     uint32                                    // the cluster's feature level, or 0 if it is not known
}

// Empty reports whether the file defines nothing.
func (f *File) Empty() bool {
	addresses := len(f.Queues) + len(f.Topics) + len(f.Subscriptions)
	return addresses+len(f.Policies)+len(f.Roles)+len(f.Users)+len(f.Routes)+len(f.Schedules)+len(f.Bridges) == 0
}

// TrimForDevelopment removes what a node for tests must not have. A user without a password would lock the application
// out, and a bridge would dial a real broker. Routes and schedules lose their owners, because a missing owner suspends
// them. Subscriptions go to the user that the node's clients have. have is the node's Export, and f comes from Parse.
func (f *File) TrimForDevelopment(have *File) error {
	clear(f.Users)
	clear(f.Roles)
	clear(f.Bridges)
	for name, route := range f.Routes {
		route.Owner = ""
		f.Routes[name] = route
	}
	for name, schedule := range f.Schedules {
		schedule.Owner = ""
		f.Schedules[name] = schedule
	}
	return f.adoptSubscriptions(have)
}

// Export reads a cluster's definitions. It omits the addresses that the broker creates by itself: temporary
// addresses, wildcard addresses, event topics and default dead-letter queues. It also omits the subscriptions that the
// file could not create in an empty cluster.
func Export(ctx context.Context, api adminapi.Client) (*File, error) {
	q := adminapi.FieldsOf[adminapi.Queue]()
	needed := adminapi.Keys(&q.Name, &q.Kind, &q.Temporary, &q.Depth, &q.Bytes, &q.Consumers, &q.Subscriptions, &q.Mark)
	queues, err := adminapi.ListQueues().With(adminapi.Only(needed...)).All(ctx, api)
	if adminapi.StatusOf(err) == http.StatusBadRequest { // a node of an older release lacks a field
		queues, err = adminapi.ListQueues().All(ctx, api)
	}
	if err != nil {
		return nil, err
	}
	policies, err := adminapi.ListPolicies().All(ctx, api)
	roles, err2 := adminapi.ListRoles().All(ctx, api)
	users, err3 := adminapi.ListUsers().All(ctx, api)
	f := &File{
		Policies: map[string]adminapi.Settings{}, Roles: map[string]adminapi.Access{}, Users: map[string]adminapi.Access{},
		found: map[string]adminapi.Queue{}, hasUser: map[string]bool{}, hasSecret: map[string]bool{},
	}
	for _, q := range queues {
		f.found[q.Name] = q
		switch {
		case isAutomatic(&q):
		case q.Kind == adminapi.KindTopic:
			f.Topics = append(f.Topics, q.Name)
		default:
			f.Queues = append(f.Queues, q.Name)
		}
	}
	for _, p := range policies {
		f.Policies[p.Pattern] = p.Settings
	}
	for _, r := range roles {
		if !r.Builtin {
			f.Roles[r.Name] = r.Access
		}
	}
	for _, u := range users {
		f.hasUser[u.Name] = true
		if u.External() { // its source defines it
			continue
		}
		f.Users[u.Name] = u.Access
		f.hasSecret[u.Name] = u.Password || slices.ContainsFunc(u.Tokens, func(t adminapi.Token) bool {
			return t.Expires.IsZero() || t.Expires.After(time.Now())
		})
	}
	f.level, _ = clusterLevel(ctx, api) // Check reports the error if a change needs a level
	return f, cmp.Or(err, err2, err3, f.exportSubscriptions(ctx, api),
		f.exportRoutes(ctx, api), f.exportSchedules(ctx, api), f.exportBridges(ctx, api), f.findHistories(ctx, api))
}

// isAutomatic reports whether the broker creates an address by itself.
func isAutomatic(q *adminapi.Queue) bool {
	return q.Temporary || strings.HasPrefix(q.Name, "$") || command.IsWildcard(q.Name) ||
		strings.HasPrefix(q.Name, command.DeadLetterPrefix)
}

func (f *File) findHistories(ctx context.Context, api adminapi.Client) (err error) {
	for _, settings := range f.Policies {
		if settings["history"] != nil {
			f.histories, err = adminapi.HistoryQueues(ctx, api)
			break
		}
	}
	return err
}

func (f *File) exportBridges(ctx context.Context, api adminapi.Client) error {
	bridges, err := adminapi.ListBridges().All(ctx, api)
	f.Bridges = map[string]adminapi.BridgeSpec{}
	for _, b := range bridges {
		if b.State != command.BridgeRemoving.String() {
			f.Bridges[b.Name] = b.BridgeSpec
		}
	}
	return err
}
