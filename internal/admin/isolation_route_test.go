package admin

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The cluster moves card payments to a vault, and audits the others. Two users try to get at both kinds. Routes are
// named in the order of their creation, so every order of names is covered too.
func TestUsersRoutesTakeNothingFromTheClustersInAnyOrder(t *testing.T) {
	routes := []adminapi.RouteSpec{
		{From: "shop.in", To: "vault", Selector: "kind = 'card'"},
		{From: "shop.in", To: "audit", Copy: true},
		{From: "shop.in", To: "shop.mine", Owner: "team"},
		{From: "shop.in", To: "shop.tap", Copy: true, Owner: "team"},
		{From: "shop.in", To: "theirs", Owner: "other"},
	}
	want := map[string]string{
		"shop.in": "", "shop.tap": "", "vault": "card by alice", "audit": "cash by alice",
		"shop.mine": "cash by team", "theirs": "cash by other",
	}
	for _, order := range permutations(routes) {
		b := newBroker(t, command.Level, command.Grant{Pattern: "shop.#", Perms: command.AllPerms})
		b.must(&command.UserPut{Rule: command.UserNew, Name: "other"}, &command.AccessPut{
			Subject: command.Subject{Name: "other"}, Access: command.Access{Roles: []string{command.RoleAdmin}},
		})
		b.must(&command.PolicyPut{Pattern: "#", Values: []command.PolicyValue{{Setting: command.StampSender, Number: 1}}})
		for name := range want {
			b.must(&command.QueueCreate{Name: name})
		}
		for i, spec := range order {
			b.addRoute(string(rune('a'+i)), spec)
		}
		for _, kind := range []string{"card", "cash"} {
			head := msgcodec.AppendApplicationProperties(nil, msgcodec.Map{{Key: "kind", Value: kind}})
			b.must(&command.Publish{Address: "shop.in", User: "alice", Message: msgcodec.AppendData(head, nil)})
		}
		for name := range want {
			if got := b.payments(name); got != want[name] {
				t.Fatalf("%s has %q, want %q, after %+v", name, got, want[name], order)
			}
		}
	}
}

func permutations[T any](items []T) (all [][]T) {
	if len(items) == 0 {
		return [][]T{nil}
	}
	for i := range items {
		for _, rest := range permutations(slices.Concat(items[:i], items[i+1:])) {
			all = append(all, append(rest, items[i]))
		}
	}
	return all
}

// addRoute creates a route as its owner.
func (b *broker) addRoute(name string, spec adminapi.RouteSpec) {
	b.t.Helper()
	if spec.Owner == "team" {
		if status, answer := b.request(http.MethodPut, adminapi.Path("routes", name), spec); status != http.StatusCreated {
			b.t.Fatalf("%+v: %d %s", spec, status, answer)
		}
		return
	}
	put, err := spec.Parse(name)
	testkit.Must(b.t, err)
	put.By = spec.Owner
	b.must(put)
}

// payments lists the kind and the sender of each message in a queue.
func (b *broker) payments(queue string) string {
	var all []string
	list, inc, _, _, _ := b.Machine.Browse(nil, queue, 0, 0, 10, nil)
	for _, m := range list {
		stored, err := b.Message(nil, inc, m.Position)
		testkit.Must(b.t, err)
		properties, err := msgcodec.DecodeProperties(msgcodec.SplitHead(stored).Properties, msgcodec.Limits{})
		testkit.Must(b.t, err)
		kind := "cash"
		if bytes.Contains(stored, []byte("card")) {
			kind = "card"
		}
		all = append(all, kind+" by "+string(properties.UserID))
	}
	return strings.Join(all, ", ")
}
