package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A policy that an older release stored keeps its reach, and is reported, until the cluster is finalized.
func TestStoredPolicyReachesWiderSubscriptionsUntilFinalize(t *testing.T) {
	b := newBrokerAt(t, command.Level2)
	b.do(1, &command.UserPut{Rule: command.UserNew, Name: "team"}, &command.UserPut{Rule: command.UserNew, Name: "alice"})
	b.do(1, &command.PolicyPut{Pattern: "sales.*", Values: []command.PolicyValue{{Setting: command.MaxTTL, Number: 10}}})
	p := b.connect(1, "p")
	p.attach(wildcard(1, "sales.#"), 0)
	p.attach(wildcard(2, "sales.*"), 0)
	b.do(1, &command.QueueCreate{Name: "sales.eu", Routing: command.Multicast})
	if o, found := b.m.Overreach(); found {
		t.Errorf("no user can have written the policy, but it is reported: %+v", o)
	}
	b.do(1, &command.AccessPut{
		Subject: command.Subject{Name: "team"}, Revision: command.AnyRevision,
		Access: command.Access{Grants: []command.Grant{{Pattern: "sales.*", Perms: command.PermManage}}},
	})
	if o, _ := b.m.Overreach(); o != (Overreach{"sales.*", "sales.#", "team"}) {
		t.Errorf("reported: %+v", o)
	}
	p.send("sales.eu", "before")
	b.tick(10)
	b.wantDepth("sales.#", 0, 0)

	b.finalize()
	if o, found := b.m.Overreach(); found {
		t.Errorf("reported after finalize: %+v", o)
	}
	p.send("sales.eu", "after")
	b.tick(10)
	b.wantDepth("sales.#", 1, 0)
	b.wantDepth("sales.*", 0, 0)
}
