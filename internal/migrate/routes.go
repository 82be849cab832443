package migrate

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// maxRouteStem leaves room for a number in a route's name, in bytes.
const maxRouteStem = 90

// routeList collects routes that a node accepts together.
type routeList struct {
	report *report
	specs  map[string]adminapi.RouteSpec
	routes []command.Route
}

func newRouteList(r *report) *routeList {
	return &routeList{report: r, specs: map[string]adminapi.RouteSpec{}}
}

// unusedName returns a name for a route that is like text, and is not a key of used.
func unusedName[T any](text string, used map[string]T) string {
	stem := cmp.Or(plainName(text), "route")
	stem = stem[:min(len(stem), maxRouteStem)]
	name := stem
	for n := 2; ; n++ {
		if _, exists := used[name]; !exists {
			return name
		}
		name = stem + "-" + strconv.Itoa(n)
	}
}

// add writes a route for e, or reports why a node would refuse it.
func (l *routeList) add(e *element, name string, spec adminapi.RouteSpec) bool {
	name = unusedName(name, l.specs)
	route := spec.Named(name)
	_, err := spec.Parse(name)
	switch cycle := command.RouteCycle(l.routes, route); {
	case cycle != nil:
		err = fmt.Errorf("it would close the cycle %s", strings.Join(cycle, " -> "))
	case len(l.routes) >= command.MaxRoutes || state.ExceedsFanOut(append(l.routes, route)):
		err = fmt.Errorf("a cluster can have %d routes, and 100 on the paths from one address", command.MaxRoutes)
	}
	if err != nil {
		l.report.note(Unsupported, e, "no route leads from %q to %q: %v", spec.From, spec.To, err)
		return false
	}
	l.specs[name] = spec
	l.routes = append(l.routes, route)
	return true
}
