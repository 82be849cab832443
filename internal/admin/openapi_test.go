package admin

import "testing"

func TestEveryOperationHasItsOwnID(t *testing.T) {
	t.Parallel()
	routes := map[string]string{}
	for _, op := range operations() {
		id := op.id
		if id == "" {
			t.Errorf("%s has no ID", op.route)
		} else if other := routes[id]; other != "" {
			t.Errorf("%s and %s are both called %s", op.route, other, id)
		}
		routes[id] = op.route
	}
}
