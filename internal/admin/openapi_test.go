package admin

import "testing"

func TestEveryOperationHasItsOwnID(t *testing.T) {
	t.Parallel()
	routes := map[string]string{}
	for _, op := range operations() {
		id := operationIDs[op.route]
		if id == "" {
			t.Errorf("%s has no entry in operationIDs", op.route)
		} else if other := routes[id]; other != "" {
			t.Errorf("%s and %s are both called %s", op.route, other, id)
		}
		routes[id] = op.route
	}
	for route, id := range operationIDs {
		if routes[id] == "" {
			t.Errorf("operationIDs has %s, which is not a route", route)
		}
	}
}
