package admin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message/selector"
)

func routeOperations() []operation {
	managesAny := need{command.PermManage, toEach}
	return []operation{
		op("listRoutes", "GET /api/v1/routes", "List routes",
			viewEach, (*api).listRoutes, nil, listOf{"routes", adminapi.Route{}}, ""),
		op("getRoute", "GET /api/v1/routes/{route}", "Read a route",
			viewEach, (*api).readRoute, nil, adminapi.Route{}, ""),
		op("putRoute", "PUT /api/v1/routes/{route}", "Create or replace a route; honours If-Match and If-None-Match",
			managesAny, (*api).putRoute, adminapi.RouteSpec{}, adminapi.Done{}, "replaces"),
		op("deleteRoute", "DELETE /api/v1/routes/{route}", "Remove a route",
			managesAny, (*api).deleteRoute, nil, adminapi.Done{}, ""),
	}
}

func showRoute(r *state.RouteInfo) adminapi.Route {
	shown := adminapi.Route{
		Name: r.Name, State: adminapi.RouteActive, Messages: r.Messages,
		RouteSpec: adminapi.RouteSpec{From: r.From, To: r.To, Copy: r.Copy, Selector: r.Selector, Owner: r.Owner},
	}
	if r.Suspended {
		shown.State = adminapi.RouteSuspended
		shown.Lacks = r.DescribeLacks(r.LacksAtSource, r.LacksAtTarget)
	}
	return shown
}

// narrowRoutes is the stateList.narrow of routes.
func narrowRoutes(where string) func(*state.View, int64) []state.RouteInfo {
	if where == "state="+adminapi.RouteSuspended {
		return func(v *state.View, _ int64) []state.RouteInfo { return v.SuspendedRoutes() }
	}
	at := func(v *state.View, address string, _ int64) []state.RouteInfo { return v.RoutesAt(address) }
	return byAddress(at, "from", "to")(where)
}

func (a *api) listRoutes(w http.ResponseWriter, r *http.Request) error {
	return stateList[state.RouteInfo, adminapi.Route]{
		key: "routes", tiebreak: "name", page: (*state.View).RoutesPage, narrow: narrowRoutes,
		show: func(x *state.RouteInfo) (adminapi.Route, string) { return showRoute(x), x.From },
	}.write(a, w, r)
}

// findRoute reads the path's route, if the caller may view it.
func (a *api) findRoute(r *http.Request) (adminapi.Route, error) {
	name := r.PathValue("route")
	notFound := fmt.Errorf("there is no route %.300q; see oncemq route ls", name)
	return find(a, r, notFound, func(v *state.View) (adminapi.Route, bool) {
		if x, ok := v.Route(name); ok && callerOf(r).canView(x.From) {
			return showRoute(&x), true
		}
		return adminapi.Route{}, false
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
	if old.Selector == text || err != nil && adminapi.StatusOf(err) != http.StatusNotFound {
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
	var want adminapi.RouteSpec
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
	return writeJSON(w, putStatus(e.Existed), adminapi.Done{Name: put.Route.Name, Existed: e.Existed})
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
			"source", callerOf(r).source(), "method", r.Method, "path", adminapi.Path("routes", put.Route.Name), "with",
			c.Name)
	}
	return e, failureOf(e, err, adviseRetry)
}

func parseFirstRoutes(r *http.Request, source string) (puts []*command.RoutePut, err error) {
	var body adminapi.FirstRoutes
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
	return writeJSON(w, http.StatusOK, adminapi.Done{Name: c.Name, Existed: true})
}
