package admin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/apivalue"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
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

func routeOperations() []operation {
	managesAny := need{command.PermManage, toEach}
	return []operation{
		op("listRoutes", "GET /api/v1/routes", "List routes",
			viewEach, (*api).listRoutes, nil, listOf{"routes", Route{}}, ""),
		op("getRoute", "GET /api/v1/routes/{route}", "Read a route",
			viewEach, (*api).readRoute, nil, Route{}, ""),
		op("putRoute", "PUT /api/v1/routes/{route}", "Create or replace a route; honours If-Match and If-None-Match",
			managesAny, (*api).putRoute, RouteSpec{}, Done{}, "replaces"),
		op("deleteRoute", "DELETE /api/v1/routes/{route}", "Remove a route",
			managesAny, (*api).deleteRoute, nil, Done{}, ""),
	}
}

func showRoute(r *state.RouteInfo) Route {
	shown := Route{
		Name: r.Name, State: RouteActive, Messages: r.Messages,
		RouteSpec: RouteSpec{From: r.From, To: r.To, Copy: r.Copy, Selector: r.Selector, Owner: r.Owner},
	}
	if r.Suspended {
		shown.State = RouteSuspended
		shown.Lacks = r.DescribeLacks(r.LacksAtSource, r.LacksAtTarget)
	}
	return shown
}

// narrowRoutes is the stateList.narrow of routes.
func narrowRoutes(where string) func(*state.View, int64) []state.RouteInfo {
	if where == "state="+RouteSuspended {
		return func(v *state.View, _ int64) []state.RouteInfo { return v.SuspendedRoutes() }
	}
	at := func(v *state.View, address string, _ int64) []state.RouteInfo { return v.RoutesAt(address) }
	return byAddress(at, "from", "to")(where)
}

func (a *api) listRoutes(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.RouteInfo, Route]{
		key: "routes", tiebreak: "name", page: (*state.View).RoutesPage, narrow: narrowRoutes,
		show: func(x *state.RouteInfo) (Route, string) { return showRoute(x), x.From },
	}.write(a, w, r)
}

// findRoute reads the path's route, if the caller may view it.
func (a *api) findRoute(r *http.Request) (Route, error) {
	name := r.PathValue("route")
	notFound := fmt.Errorf("there is no route %.300q; see oncemq route ls", name)
	return find(a, r, notFound, func(v *state.View) (Route, bool) {
		if x, ok := v.Route(name); ok && callerOf(r).canView(x.From) {
			return showRoute(&x), true
		}
		return Route{}, false
	})
}

func (a *api) readRoute(w http.ResponseWriter, r *http.Request) error {
	found, err := a.findRoute(r)
	if err != nil {
		return err
	}
	return writeVersioned(w, found, found.RouteSpec)
}

// checkRouteQuotes refuses a selector with a likely slip, unless the route has it already.
func (a *api) checkRouteQuotes(r *http.Request, text string) error {
	slip := selector.CheckQuotes(text)
	if slip == nil {
		return nil
	}
	old, err := a.findRoute(r)
	if old.Selector == text || err != nil && StatusOf(err) != http.StatusNotFound {
		return err
	}
	return badRequest(slip)
}

// unlessManager returns the caller's name, or "" if it may manage the cluster.
func (c caller) unlessManager() string {
	if c.permit.Allows(command.PermManage, toCluster) {
		return ""
	}
	return c.name
}

func (a *api) putRoute(w http.ResponseWriter, r *http.Request) error {
	var want RouteSpec
	err := bodyOf(r, &want)
	put, invalid := want.Parse(r.PathValue("route"))
	if err = cmp.Or(err, invalid); err != nil {
		return badRequest(err)
	}
	put.OnlyNew = takeOnlyNew(r)
	put.Replaces = r.URL.Query().Get("replaces")
	if err := a.authorizeRoute(r, put); err != nil {
		return err
	}
	if err := a.checkRouteQuotes(r, put.Route.Selector); err != nil {
		return err
	}
	e, err := a.changeIfMatch(r, put, &put.Expects, func(v *state.View) (definition, bool) {
		x, ok := v.Route(put.Route.Name)
		return definition{showRoute(&x).RouteSpec, x.Fingerprint()}, ok && callerOf(r).canView(x.From)
	})
	if e.Refusal != nil && e.Refusal.Condition == command.CondPrecondition && put.OnlyNew {
		return withStatus(http.StatusPreconditionFailed, errors.New(e.Refusal.Description))
	} else if err != nil {
		return err
	}
	return writeJSON(w, putStatus(e.Existed), Done{Name: put.Route.Name, Existed: e.Existed})
}

// authorizeRoute checks the caller's permissions, and makes it the owner unless it manages the cluster.
func (a *api) authorizeRoute(r *http.Request, put *command.RoutePut) error {
	put.By = callerOf(r).unlessManager()
	if put.By == "" {
		return nil
	}
	put.Route.Owner = put.By
	if err := a.require(r, command.RouteSourcePerms, put.Route.From); err != nil {
		return err
	}
	return a.require(r, command.PermSend, put.Route.To)
}

// createWithRoutes creates an address and the request's [FirstRoutes] in one log entry, so that no message finds the
// address without them.
func (a *api) createWithRoutes(r *http.Request, c *command.QueueCreate) (command.Effect, error) {
	if r.URL.Query().Get("routes") != "true" {
		return a.change(r, c)
	}
	puts, err := parseFirstRoutes(r, c.Name)
	if err != nil {
		return command.Effect{}, badRequest(err)
	}
	all := []command.Command{c}
	for _, put := range puts {
		if err := a.authorizeRoute(r, put); err != nil {
			return command.Effect{}, err
		}
		all = append(all, put)
	}
	e, err := a.RequestTogether(r.Context(), all...)
	for _, put := range puts { // the request's own path does not name them
		a.Logger.Info("admin API request", "event", "audit.request", "user", callerOf(r).name, "peer", r.RemoteAddr,
			"source", callerOf(r).source(), "method", r.Method, "path", Path("routes", put.Route.Name), "with", c.Name)
	}
	return e, failureOf(e, err, adviseRetry)
}

func parseFirstRoutes(r *http.Request, source string) (puts []*command.RoutePut, err error) {
	var body FirstRoutes
	if err := bodyOf(r, &body); err != nil {
		return nil, err
	}
	var routes []command.Route
	for _, name := range slices.Sorted(maps.Keys(body.Routes)) {
		put, err := body.Routes[name].Parse(name)
		if err != nil {
			return nil, fmt.Errorf("route %.300q: %w", name, err)
		}
		if put.Route.From != source {
			return nil, fmt.Errorf("route %s does not start at %q", name, source)
		}
		puts = append(puts, put)
		routes = append(routes, put.Route)
	}
	if state.ExceedsFanOut(routes) { // this also bounds the work of the entry
		return nil, fmt.Errorf("%d routes are too many for one address: use a topic with subscriptions", len(routes))
	}
	return puts, nil
}

func (a *api) deleteRoute(w http.ResponseWriter, r *http.Request) error {
	c := &command.RouteDelete{Name: r.PathValue("route"), By: callerOf(r).unlessManager()}
	if _, err := a.change(r, c); err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, Done{Name: c.Name, Existed: true})
}
