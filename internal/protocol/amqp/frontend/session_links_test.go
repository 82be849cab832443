package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit"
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
