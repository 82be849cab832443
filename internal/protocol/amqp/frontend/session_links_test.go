package frontend

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Qpid JMS ends a session without detaching its links first.
func TestLinksOfAnEndedSessionDoNotCountAgainstTheLimit(t *testing.T) {
	r := newRigAsAlice(t, 0)
	r.operate(&command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision,
		Access: command.Access{Roles: []string{command.RoleClient}, Limits: command.Limits{Links: 3}},
	})
	p := r.open("app")
	for range 2 {
		s := p.begin()
		p.coordinator(s) // each of these fails the test if it is refused
		p.sender(s, "q")
		p.receiver(s, "q", 1)
		testkit.Must(t, s.End(nil))
		r.pump()
	}
}

// rhea and go-amqp put all links on one session, and a JMS pool has up to 500 sessions on one connection.
func TestConnectionHasRoomForTheLinksAndSessionsOfStockClients(t *testing.T) {
	r := newRig(t)
	p := r.open("app")
	s := p.begin()
	for i := range 1000 {
		p.sender(s, fmt.Sprint("customer.", i)) // each of these fails the test if it is refused
		p.begin()
	}
	p.sendText(p.sender(s, "q"), "last")
	r.pump()
	r.wantDepth("q", "1/0")
}
