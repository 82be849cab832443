package state

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// move returns a Move of some of a queue's first messages.
func (b *testBroker) move(from, to string, keep bool, take func() bool) *command.Move {
	list, inc, _, _, _ := b.m.Browse(nil, from, 0, 0, 6, nil)
	c := &command.Move{From: from, Incarnation: inc, To: to, Keep: keep}
	for _, x := range list {
		if take == nil || take() {
			c.Positions = append(c.Positions, x.Position)
		}
	}
	return c
}

func grantTo(s command.Subject, pattern string, rights command.Permission) *command.AccessPut {
	return &command.AccessPut{
		Request: 7, Subject: s, Revision: command.AnyRevision,
		Access: command.Access{Grants: []command.Grant{{Pattern: pattern, Perms: rights}}},
	}
}

func TestMoveSkipsHeldAndMissingMessages(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "x")
	b.do(1, &command.QueueCreate{Name: "q"}, &command.QueueCreate{Name: "r"})
	p.sendOnce("q", "1", "2", "3")
	p.receiver(1, "q", 1)
	there := b.move("q", "r", false, nil)
	b.do(1, there, there)
	b.wantDepth("q", 1, 1)
	b.wantDepth("r", 2, 0)
	b.do(1, b.move("r", "q", true, nil)) // although q remembers their duplicate IDs
	b.wantDepth("q", 3, 1)
	b.do(1, b.move("r", "", false, nil))
	b.wantDepth("r", 0, 0)
	b.do(1, &command.QueuePause{Name: "q", Paused: true})
	p.allow(1, 5)
	b.wantDepth("q", 3, 1)
	b.do(1, &command.QueuePause{Name: "q"})
	if got := b.delivered(); len(got) != 2 {
		t.Errorf("delivered: %q", got)
	}
}

func TestCopyWithAKeyCopiesEachMessageOnce(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "x")
	b.do(1, &command.QueueCreate{Name: "q"}, &command.QueueCreate{Name: "r"}, &command.QueueCreate{Name: "s"})
	p.sendOnce("q", "1", "2", "3")
	copyTo := func(to, key string, messages int) {
		c := b.move("q", to, true, nil)
		c.Key, c.Positions = key, c.Positions[:messages]
		b.do(1, c)
	}
	copyTo("r", "a", 2)
	copyTo("r", "a", 3)
	b.wantDepth("r", 3, 0)
	b.do(1, &command.QueuePurge{Name: "r"})
	copyTo("r", "a", 3)
	b.wantDepth("r", 0, 0)
	copyTo("r", "b", 3)
	copyTo("s", "a", 3)
	b.wantDepth("r", 3, 0)
	b.wantDepth("s", 3, 0)
	b.wantDepth("q", 3, 0)
}

func TestEventsReachOnlyEventSubscriptions(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "x")
	p.subscribed(1, "#", "all", nil)
	if b.m.HasSubscribers("$events.a") {
		t.Error("# receives events")
	}
	p.subscribed(2, "$events.#", "events", nil)
	b.do(1, &command.Publish{Address: "$events.a", Message: []byte("m")})
	b.wantDepth("#", 0, 0)
	b.wantDepth("$events.#", 1, 0)
}

func TestAges(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "x")
	p.receiver(1, "q", 3)
	p.send("q", slices.Repeat([]string{"held"}, 3)...)
	b.tick(5000)
	p.send("q", "waits")
	w, _ := b.m.Watch("q", b.wall+3000)
	if w.Ages != (Ages{Due: 8, Waiting: 3, Unsettled: 8}) || w.Traffic != (Traffic{Stored: 4, Delivered: 3}) {
		t.Errorf("%+v", w)
	}
}

func TestPermissionChangesReachConnections(t *testing.T) {
	b := newBroker(t)
	alice, role := command.Subject{Name: "alice"}, command.Subject{Role: true, Name: "r"}
	b.do(1, &command.UserPut{Rule: command.UserNew, Name: "alice"}, grantTo(role, "a.*", command.PermSend))
	b.connectGo(1, "x", 1, 1)
	member := &command.AccessPut{
		Request: 7, Subject: alice, Access: command.Access{Roles: []string{"r"}, Limits: command.Limits{Connections: 1}},
	}
	b.do(1, member)
	b.do(1, grantTo(role, "a.#", command.PermSend))
	if p := b.one(command.EffectPermit).Detail.(*command.Permit); !p.Allows(command.PermSend, "a.b.c") {
		t.Errorf("%+v", p)
	}
	if b.userAnswer(member) != command.CondPrecondition || b.userAnswer(&command.AccessPut{
		Request: 7, Subject: role, Revision: command.AnyRevision, Delete: true,
	}) != command.CondLocked {
		t.Error("an old revision counts, or a role in use is deleted")
	}
	b.connectGo(2, "x", 1, 2) // replaces its earlier connection, so it is within the limit
	b.do(1, &command.ConnOpen{Local: 99, Principal: "alice"})
	if b.one(command.EffectConnOpened).Refusal == nil {
		t.Error("a connection above the limit")
	}
	b.do(1, grantTo(role, "a.*", command.PermSend))
	b.one(command.EffectConnEnded)
	b.do(1, &command.UserDelete{Name: "alice"}, &command.UserPut{Rule: command.UserNew, Name: "alice"})
	if b.m.Permit("alice").Has(command.AllPerms) {
		t.Error("a new user has the permissions of one that was deleted")
	}
}

func TestManagerMayAskForOtherUsersOutcomes(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.UserPut{Rule: command.UserNew, Name: "alice"}, &command.UserPut{Rule: command.UserNew, Name: "bob"})
	tx := command.NewTxID(b.connectGo(1, "x", 1, 1).session(command.SessionOpen{}), 1)
	bob := b.connectAs(2, &command.ConnOpen{Principal: "bob"})
	for _, pattern := range []string{"#", command.ClusterAddress} {
		b.do(1, grantTo(command.Subject{Name: "bob"}, pattern, command.PermManage))
		if e := bob.outcome(tx, true); (e.Refusal != nil) != (pattern == "#") {
			t.Errorf("manage to %s: %+v", pattern, e)
		}
	}
	if bob.commit(command.Commit{Tx: command.NewTxID(tx.Session(), 2)}).Outcome == command.TxCommitted {
		t.Error("a manager committed another user's transaction")
	}
}

func TestExistingUsersKeepTheirPermissionsOnUpgrade(t *testing.T) {
	b := newBroker(t)
	b.m.cluster.setLevel(1, "v0.1.0")
	b.noTwin = true
	for _, c := range []command.Command{
		&command.UserPut{Rule: command.UserNew, Name: "alice"},
		&command.Finalize{Level: 2},
		&command.UserPut{Rule: command.UserNew, Name: "bob"},
	} {
		b.do(1, c)
		if p := b.m.Permit("alice"); !p.Allows(command.ClientPerms, "q") || p.Has(command.PermManage) ||
			b.m.Permit("bob").Has(command.AllPerms) {
			t.Errorf("after %T: %+v", c, p)
		}
	}
}
