package adminapi

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// RouteSpec is the definition of a route, and the body of PUT /api/v1/routes/NAME.
type RouteSpec struct {
	// From and To each name a queue or topic that exists.
	From string `json:"from"`
	To   string `json:"to"`
	// Copy leaves the message in From too. Otherwise the route moves it.
	Copy bool `json:"copy,omitempty"`
	// Selector is a JMS selector. Without one, the route takes every message.
	Selector string `json:"selector,omitempty"`
	// Owner is the user whose permissions the route depends on, or empty for a route of the cluster. A caller that may
	// not manage the cluster always becomes the owner.
	Owner string `json:"owner,omitempty"`
}

// FirstRoutes is the body of PUT /api/v1/queues/NAME?routes=true. The OpenAPI document does not declare it, because
// a generated client's method would get another argument.
type FirstRoutes struct {
	// Routes has routes from that address, by name.
	Routes map[string]RouteSpec `json:"routes,omitempty"`
}

// Route is an item of GET /api/v1/routes.
type Route struct {
	Name string `json:"name"`
	RouteSpec
	// State is RouteActive or RouteSuspended.
	State string `json:"state"`
	// Lacks lists the permissions that the owner of a suspended route lacks, such as "send on archive".
	Lacks []string `json:"lacks,omitempty"`
	// Messages counts the messages that the route has taken since the responding node started.
	Messages uint64 `json:"messages"`
}

// The states of a Route. It is suspended, and takes no messages, while its owner lacks a permission.
const (
	RouteActive    = "active"
	RouteSuspended = "suspended"
)

// Named returns the route with this definition and that name. It checks nothing.
func (s RouteSpec) Named(name string) command.Route {
	return command.Route{Name: name, From: s.From, To: s.To, Copy: s.Copy, Selector: s.Selector, Owner: s.Owner}
}

// Parse checks everything that needs no cluster, and returns the command that stores the route.
func (s RouteSpec) Parse(name string) (*command.RoutePut, error) {
	put := &command.RoutePut{Route: s.Named(name)}
	switch {
	case !apivalue.IsName(name):
		return nil, errors.New("a route's name has 1 to 100 letters, digits, dots, hyphens and underscores")
	case s.From == "" || s.To == "":
		return nil, errors.New("a route needs both from and to")
	}
	if err := cmp.Or(CheckNoPrefix(s.From), CheckNoPrefix(s.To)); err != nil {
		return nil, err
	}
	if strings.Contains(s.From, "://") || strings.Contains(s.To, "://") {
		return nil, errors.New("a route stays within this cluster: use a bridge to reach a URL")
	}
	if refused := state.CheckRoute(&put.Route); refused != nil {
		return nil, errors.New(refused.Description)
	}
	if err := checkOwner(s.Owner); err != nil {
		return nil, err
	}
	filter, err := apivalue.EncodeSelector(s.Selector)
	if err != nil {
		return nil, err
	}
	put.Filter = filter
	return put, nil
}

// checkOwner checks the name of a route's or schedule's owner, which is empty for the cluster.
func checkOwner(name string) error {
	if prepared, err := auth.Name(name); name != "" && (err != nil || prepared != name) {
		return fmt.Errorf("owner %.300q: want the name of a local user, as oncemq user ls shows it", name)
	}
	return nil
}

// CreateWithRoutes is CreateQueue that also puts the routes from the new address, in the same step.
func CreateWithRoutes(name string, routes map[string]RouteSpec) Request[Done] {
	r := CreateQueue(name).With(Parameter{"routes", "true"})
	r.body = FirstRoutes{Routes: routes}
	return r
}
