package gatewaytest

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

func TestDeleteDoesNotPassItsRevocationInTheLogFromLevel4(t *testing.T) {
	t.Parallel()
	for level, wantExists := range map[uint32]bool{command.Level3: false, command.Level4: true} {
		n := newNodeWith(t, Driver{}, level, gateway.Config{})
		n.setAccess(command.Limits{}, use("q"), command.Grant{Pattern: "#", Perms: command.PermDelete})
		d := n.directAs(user)
		n.operate(&command.QueueCreate{Name: "q"})
		n.log.stalled = true
		n.setAccess(command.Limits{}, use("q"))
		d.conn.Catalog().DeleteAddress("q", command.Anycast, func(*gateway.Refusal) {})
		n.log.stalled = false
		n.settle()
		if _, exists := n.log.Machine.Queue("q"); exists != wantExists {
			t.Errorf("level %d: the queue exists: %v, want %v", level, exists, wantExists)
		}
	}
}

// The temporary queue outlives the connection that the revocation closes.
func TestTemporaryQueueLosesItsNameWithThePermission(t *testing.T) {
	n := newXANode(t)
	n.setAccess(command.Limits{}, use("replies"), use("other"))
	hello := gateway.Hello{ClientID: "app", Nonce: [16]byte{1}}
	address := command.TemporaryAddress(command.Anycast, "replies")
	n.directWith(user, hello).conn.Catalog().CreateTemporary(address, func(bool, *gateway.Refusal) {})
	sender := n.direct()
	leadsTo := func(name, want string) {
		t.Helper()
		got := "no answer"
		sender.conn.Catalog().QueryAddress(name, func(info command.AddressInfo, _ *gateway.Refusal) { got = info.Address })
		n.settle()
		if got != want {
			t.Fatalf("%s leads to %q, want %q", name, got, want)
		}
	}
	leadsTo("replies", address)
	n.setAccess(command.Limits{}, use("other"))
	leadsTo("replies", "")
	owner := n.directWith(user, hello)
	leadsTo("replies", "")
	leadsTo(address, address)
	if _, r := owner.conn.CheckSource(gateway.Source{Address: address}); r == nil {
		t.Error("its owner may still read it")
	}
}
