package frontend

import (
	"bytes"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A lagging replica refuses for a missing permission only if that is still true once it has caught up (C16).
func TestPermissionIsDeniedOnlyAfterABarrier(t *testing.T) {
	for _, tc := range []struct {
		granted        string
		majority, told bool
	}{{"another", true, true}, {"q", true, false}, {"another", false, false}} {
		r := newRig(t)
		r.log.Propose(command.Append(nil, &command.UserPut{Rule: command.UserNew, Name: "alice"}))
		r.principal = "alice"
		p := r.open("a")
		s := p.begin()
		r.log.held = true
		r.log.Propose(command.Append(nil, &command.AccessPut{
			Subject: command.Subject{Name: "alice"},
			Access:  command.Access{Grants: []command.Grant{{Pattern: tc.granted, Perms: command.PermSend}}},
		}))
		if _, err := s.Attach(*senderAttach("s", "q")); err != nil {
			t.Fatal(err)
		}
		r.pump()
		if !tc.majority {
			r.log.barriers[0](false)
		}
		r.log.held = false
		r.pump()
		if told := bytes.Contains(p.output, []byte("lacks the")); told != tc.told || p.fe.Done() == tc.told {
			t.Errorf("%+v: told %v, ended %v", tc, told, p.fe.Done())
		}
	}
}
