package gateway

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// openWithToken opens a connection with one role, for a user whose newest token is an administrator's.
func openWithToken(n *statetest.Node, local uint64, role string) *cataloger {
	const user = "oidc:anna"
	n.Apply(&command.ExternalUserPut{Name: user, Roles: []string{command.RoleAdmin}})
	a := &cataloger{careless: &careless{state: n}}
	own := &command.Credential{Roles: []string{role}, Permit: command.BuiltinRoles[role]}
	adapter := func(c *Conn) Codec {
		a.conn = c
		return a
	}
	peer := Peer{Local: local, Principal: user, Credential: own}
	a.endpoint = NewNode(Config{}, a).Accept(adapter, Options{Peer: peer}, time.Time{})
	a.conn.Open(Hello{ClientID: role})
	a.settle()
	return a
}

func TestWeakTokenStaysWeakBeforeAndAfterFinalize(t *testing.T) {
	for _, level := range []uint32{command.Level4, command.Level5} {
		access := &openWithToken(statetest.New(level), 1, command.RoleMonitor).conn.access
		if access.has(command.PermSend, "orders") || !access.has(command.PermView, "orders") {
			t.Errorf("at level %d, the connection does not have the permissions of a monitor", level)
		}
	}
}

func TestWeakTokenCannotDeleteItsUsersSubscription(t *testing.T) {
	for role, want := range map[string]string{command.RoleMonitor: command.CondUnauthorized, command.RoleClient: "ok"} {
		node := statetest.New(command.Level)
		strong := openWithToken(node, 1, command.RoleAdmin)
		all := SubscriptionOptions{SubscriptionName: command.SubscriptionName{Name: "all", Durable: true}, Topic: "news"}
		strong.conn.Catalog().CreateSubscription(all, func(bool, *Refusal) {})
		strong.settle()
		a := openWithToken(node, 2, role)
		var got string
		a.conn.Catalog().DeleteSubscription(all.SubscriptionName, func(r *Refusal) {
			got = outcomeOf(false, r)
		})
		a.settle()
		if got != want {
			t.Errorf("%s: %q, want %q", role, got, want)
		}
	}
}
