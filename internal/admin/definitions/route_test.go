package definitions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestRoutesChangeWithoutACycleOrAGap(t *testing.T) {
	have := &File{
		Queues: []string{"a", "b"},
		Routes: map[string]adminapi.RouteSpec{"old": {From: "a", To: "b"}},
		found:  map[string]adminapi.Queue{"a": {Name: "a", Kind: "queue"}, "b": {Name: "b", Kind: "queue"}},
	}
	for _, c := range []struct {
		file  string
		prune bool
		want  string
	}{
		{"routes: {old: {from: a, to: b}}", true, ""},
		{"routes: {new: {from: a, to: b}}", true, "add new old, remove old"},
		{"routes: {new: {from: a, to: b}}", false, "add new"},
		{"routes: {new: {from: a, to: b, copy: true}}", true, "add new old, remove old"},
		{"routes: {p: {from: a, to: b, selector: k}, q: {from: a, to: b, selector: j}}", true, "add p, add q, remove old"},
		{"routes: {new: {from: b, to: a}}", true, "remove old, add new"},
		{"queues: [c]\nroutes: {old: {from: a, to: c}}", true, "add c, update old, remove b"},
		{"queues: [c]\nroutes: {new: {from: b, to: a}, old: {from: a, to: c}}", false, "add c, update old, add new"},
		{
			"queues: [c, d, e]\nroutes: {p: {from: a, to: c}, q: {from: c, to: d}, r: {from: d, to: e}}", false,
			"add e, add d, add r, add c, add q, add p",
		},
		{"queues: [c]\nroutes: {p: {from: b, to: c}, q: {from: c, to: a}}", true, "add c, add q, remove old, add p"},
		{"queues: [c]\nroutes: {old: {from: c, to: b}, p: {from: a, to: c}}", false, "add c, add p, update old"},
		{"routes: {new: {from: a, to: c}}", false, `line 1: route new: there is no "c": list it under queues or topics`},
		{
			"routes: {new: {from: b, to: a}}", false,
			"line 1: route new: messages would go round in a cycle: b -> a -> b; remove one of the cluster's routes first",
		},
	} {
		want, err := Parse([]byte(c.file))
		if err != nil {
			t.Fatal(err)
		}
		changes, _, err := Diff(have, want, c.prune)
		var steps []string
		for _, change := range changes {
			steps = append(steps, strings.TrimSpace(change.Action+" "+change.Name+" "+change.Replaces))
		}
		if err != nil {
			steps = append(steps, err.Error())
		}
		if got := strings.Join(steps, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.file, got, c.want)
		}
	}
}

func TestFaultsOfRoutes(t *testing.T) {
	for routes, want := range map[string]string{
		"r: {from: a}":                             "both from and to",
		"r s: {from: a, to: b}":                    "a route's name",
		"r: {from: a, to: 'amqp://b/c'}":           "use a bridge",
		"r: {from: a, to: 't::s'}":                 "a subscription",
		"r: {from: a, to: b, selector: 'x >'}":     "selector: ",
		"r: {from: a, to: b}, s: {from: b, to: a}": "b -> a -> b",
	} {
		if _, err := Parse([]byte("routes: {" + routes + "}")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v; want %s", routes, err, want)
		}
	}
}

func TestDefinitionsThatSuspendARouteNameIt(t *testing.T) {
	const route = "queues: [a, b]\nroutes: {r: {from: a, to: b, owner: anna}}\n"
	const anna = "users: {anna: {roles: [client, keeper]}}\nroles: {keeper: {grants: {a: [manage]}}}"
	have, err := Parse([]byte(route + anna))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		file  string
		prune bool
		want  string
	}{
		{route, false, ""},
		{route, true, "route r is suspended, because its owner anna is no user"},
		{"queues: [a, b]", true, ""},
		{"queues: [a, b]\nroutes: {r: {from: a, to: b}}", true, ""},
		{"roles: {keeper: {grants: {b: [manage]}}}", false, "anna lacks manage on a:"},
		{"users: {anna: {grants: {a: [manage]}}}", false, "anna lacks consume on a, send on b:"},
	} {
		got := strings.Join(suspensions(have, changesFor(t, have, c.file, c.prune)), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
