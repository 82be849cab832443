package diagnose

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// routeReasons describes the routes from and to an address, and the addresses after it that stop or drop its messages.
// The notes are those reasons that keep no message in the address.
func routeReasons(ctx context.Context, from adminapi.Source, name string) (reasons, notes []string, err error) {
	routes, err := routesAround(ctx, from, name)
	if err != nil {
		return nil, nil, err
	}
	for _, r := range routes {
		if r.From != name && r.To != name {
			continue
		}
		text := describeRoute(&r)
		reasons = append(reasons, text)
		if r.From != name || r.Copy || r.State == adminapi.RouteActive {
			notes = append(notes, text)
		}
	}
	for _, target := range routedFrom(routes, name) {
		q, err := adminapi.GetQueue(target).Do(ctx, from)
		passesOn := slices.ContainsFunc(routes, func(r adminapi.Route) bool { return r.From == target })
		switch {
		case adminapi.StatusOf(err) == http.StatusForbidden:
		case err != nil:
			return nil, nil, err
		case q.Full:
			reasons = append(reasons, fmt.Sprintf("its routes lead to %q, which is full, so sends are refused or held back",
				target))
		case q.Kind == adminapi.KindTopic && q.Subscriptions == 0 && !passesOn:
			reasons = append(reasons, fmt.Sprintf("its routes lead to %q, which has no direct subscriptions", target))
		}
	}
	return reasons, notes, nil
}

// routesAround returns the routes to an address, and those from all addresses that it leads to, sorted by name.
func routesAround(ctx context.Context, from adminapi.Source, name string) ([]adminapi.Route, error) {
	f := adminapi.FieldsOf[adminapi.Route]()
	all, err := adminapi.ListRoutes().With(adminapi.Is(&f.To, name)).All(ctx, from)
	if err != nil {
		return nil, err
	}
	sources := []string{name}
	for i := 0; i < len(sources); i++ {
		routes, err := adminapi.ListRoutes().With(adminapi.Is(&f.From, sources[i])).All(ctx, from)
		if err != nil {
			return nil, err
		}
		all = append(all, routes...)
		for _, r := range routes {
			if !slices.Contains(sources, r.To) {
				sources = append(sources, r.To)
			}
		}
	}
	slices.SortFunc(all, func(a, b adminapi.Route) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// suspensionNote names the suspended routes for the check of the cluster. That check tells whether a node may be
// stopped, so neither they nor a failure to list them change its status.
func suspensionNote(ctx context.Context, from adminapi.Source) string {
	f := adminapi.FieldsOf[adminapi.Route]()
	routes, err := adminapi.ListRoutes().With(adminapi.Is(&f.State, adminapi.RouteSuspended)).All(ctx, from)
	if err != nil || len(routes) == 0 {
		return ""
	}
	var names []string
	for _, r := range routes {
		names = append(names, r.Name)
	}
	return "; suspended routes: " + firstFew(names)
}

func describeRoute(r *adminapi.Route) string {
	if r.State == adminapi.RouteSuspended {
		return fmt.Sprintf("route %s is suspended: its owner %s needs %s", r.Name, r.Owner, strings.Join(r.Lacks, ", "))
	}
	verb := "moves"
	if r.Copy {
		verb = "copies"
	}
	text := fmt.Sprintf("route %s %s new messages from %q to %q", r.Name, verb, r.From, r.To)
	if r.Selector != "" {
		text += fmt.Sprintf(" if they match %q", r.Selector)
	}
	return text
}

// routedFrom returns the addresses to which active routes lead from source, directly or not.
func routedFrom(routes []adminapi.Route, source string) []string {
	found := []string{source}
	for i := 0; i < len(found); i++ {
		for _, r := range routes {
			if r.From == found[i] && r.State == adminapi.RouteActive && !slices.Contains(found, r.To) {
				found = append(found, r.To)
			}
		}
	}
	return found[1:]
}
