package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// giveAccess creates a user if necessary, and replaces its access.
func (b *testBroker) giveAccess(user string, perms command.Permission, roles ...string) {
	b.Helper()
	b.do(1, &command.UserPut{Rule: command.UserNew, Name: user})
	b.putPerms(command.Subject{Name: user}, perms, roles...)
}

func (b *testBroker) putPerms(s command.Subject, perms command.Permission, roles ...string) {
	b.Helper()
	b.do(1, &command.AccessPut{Subject: s, Revision: command.AnyRevision, Access: command.Access{
		Roles: roles, Grants: []command.Grant{{Pattern: "elsewhere", Perms: command.AllPerms}, {Pattern: "#", Perms: perms}},
	}})
	b.accepted(command.EffectUser)
}

// wantReadable checks how many records of an address each user sees.
func (b *testBroker) wantReadable(name string, want map[string]int) {
	b.Helper()
	for user, n := range want {
		reader := &Reader{user, b.m.Permit(user)}
		r, _ := b.m.List(nil, BrowseQuery{Name: command.HistoryName(name), Limit: 99, Reader: reader})
		if len(r.Messages) != n {
			b.Errorf("%s reads %d records, want %d", user, len(r.Messages), n)
		}
	}
}

func TestRecordsOfADeletedQueueNeedPermissionsFromTheirTime(t *testing.T) {
	const browse, view = command.PermBrowse, command.PermView
	b := newBroker(t)
	team := command.Subject{Role: true, Name: "team"}
	b.giveAccess("alice", command.ClientPerms)
	b.policy("#", number(command.History, hour))
	b.putPerms(team, view)
	b.giveAccess("member", view, "team")
	b.giveAccess("edited", browse)
	b.giveAccess("recreated", browse)
	b.giveAccess("client", view, command.RoleClient)
	b.giveAccess("promoted", view)
	b.stockHistory("q", 1)
	b.giveAccess("late", browse)
	b.wantReadable("q", map[string]int{"late": 1})

	b.stock("q", 40)
	b.m.LimitSteps(4) // the deletion outlasts the next grants
	b.do(1, &command.QueueDelete{Name: "q"})
	b.giveAccess("new", command.AllPerms)
	b.putPerms(team, browse)
	b.giveAccess("edited", command.AllPerms, command.RoleMonitor)
	b.do(1, &command.UserDelete{Name: "recreated"})
	b.giveAccess("recreated", browse)
	b.giveAccess("client", view, "team", command.RoleClient)
	b.giveAccess("promoted", view, command.RoleClient)
	b.giveAccess("admin", view, command.RoleAdmin)
	b.stockHistory("q", 2)
	b.wantReadable("q", map[string]int{
		"alice": 43, "edited": 43, "client": 43, "admin": 43, "late": 42,
		"new": 2, "member": 2, "recreated": 2, "promoted": 2,
	})
}

func TestRecordsOfASubscriptionDoNotPassOnWithAName(t *testing.T) {
	b := newBroker(t)
	b.giveAccess("alice", command.ClientPerms)
	b.giveAccess("bob", command.ClientPerms)
	p := withHistory(b, 0)
	p.attach(&command.LinkOpen{
		Link: 2, Address: "t", Create: true, Routing: command.Multicast,
		Subscription: command.Subscription{Name: "s", Durable: true},
	}, 1)
	p.send("t", "a")
	p.commit(command.Commit{Settles: accept(2, b.refs()...)})
	b.giveAccess("alice", command.ClientPerms|command.PermView)
	b.wantReadable("t", map[string]int{"alice": 1, "bob": 0})
	b.do(1, &command.UserDelete{Name: "alice"})
	b.giveAccess("alice", command.ClientPerms)
	b.wantReadable("t", map[string]int{"alice": 0})
	b.do(1, &command.QueueDelete{Name: "t"}, &command.QueueCreate{Name: "t", Routing: command.Multicast})
	b.giveAccess("bob", command.AllPerms)
	b.wantReadable("t", map[string]int{"bob": 0})
}

func TestNewQueuePushesOutNoRecordOfADeletedOne(t *testing.T) {
	b := newBroker(t)
	b.policy("#", number(command.History, hour), number(command.HistoryBytes, 30)) // a message has one byte
	b.giveAccess("alice", command.AllPerms)
	b.stockHistory("q", 70)
	b.do(1, &command.QueueDelete{Name: "q"})
	b.tick(hour / 2)

	b.giveAccess("bob", command.AllPerms)
	b.stock("q", 200)
	b.do(1, &command.QueueDelete{Name: "q"})
	b.tick(0)
	b.giveAccess("carol", command.AllPerms)
	b.stockHistory("q", 200)
	b.wantReadable("q", map[string]int{"alice": 90, "bob": 60, "carol": 30})

	b.tick(hour/2 + 1000)
	b.stockHistory("q", 200)
	b.wantReadable("q", map[string]int{"alice": 60, "bob": 60, "carol": 30})

	b.policy("#", number(command.History, hour), number(command.HistoryBytes, 10))
	b.stockHistory("q", 200)
	b.wantReadable("q", map[string]int{"bob": 20, "carol": 10})
}

func TestDeletionThatOutlastsItsNameKeepsBothQueuesRecords(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.History, hour), number(command.HistoryBytes, 30))
	b.giveAccess("alice", command.AllPerms)
	p := b.connect(1, "p")
	b.stock("first", 200)
	b.stock("q", 200)
	b.m.LimitSteps(4)
	b.do(1, &command.QueueDelete{Name: "first"}, &command.QueueDelete{Name: "q"})
	b.giveAccess("late", command.AllPerms)
	late := &Reader{"late", b.m.Permit("late")}
	if len(b.m.HistoriesShortenedBy("q", nil)) == 0 || b.m.MayErase(late, "q", nil) {
		t.Error("a later user may turn the history off before the records are written")
	}
	p.receiver(1, "q", 1)
	p.send("q", "x")
	p.settle(1, command.Accepted, b.refs()...)
	b.wantReadable("q", map[string]int{"alice": 1})
	b.tick(0)
	b.wantReadable("q", map[string]int{"alice": 31, "late": 1})
	if b.m.MayErase(late, "q", nil) || !b.m.MayErase(&Reader{"alice", b.m.Permit("alice")}, "q", nil) {
		t.Error("only the earlier user may erase the history")
	}
}

func TestAutoDeleteQueueStaysWithinHistoryBytes(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.AutoDelete, 1), number(command.History, hour), number(command.HistoryBytes, 3))
	for range 9 {
		p := b.connect(1, "p")
		p.receiver(1, "q", 1)
		p.send("q", "x")
		p.settle(1, command.Accepted, b.refs()...)
		b.do(1, &command.ConnEnd{Conn: p.id})
		b.tick(0)
	}
	if n := b.m.History("q").Records; n != 3 || b.m.addresses.byName["q"] != nil {
		t.Errorf("%d records, want 3 of a deleted queue", n)
	}
	b.stockHistory("q", 9)
	if n := b.m.History("q").Records; n != 6 {
		t.Errorf("%d records, want 3 more of the permanent queue", n)
	}
}

func TestEachWaitingDeletionOfANameKeepsItsRecords(t *testing.T) {
	b := newBroker(t)
	limit := func(n uint64) { b.policy("q", number(command.History, hour), number(command.HistoryBytes, n)) }
	limit(5)
	b.giveAccess("alice", command.AllPerms)
	b.stock("first", 400)
	b.m.LimitSteps(4)
	b.do(1, &command.QueueDelete{Name: "first"})
	for range 3 {
		b.stock("q", 5)
		b.do(1, &command.QueueDelete{Name: "q"})
	}
	b.wantReadable("q", map[string]int{"alice": 0})
	b.tick(0)
	b.wantReadable("q", map[string]int{"alice": 15})

	limit(99)
	limit(5)
	b.tick(0)
	b.wantReadable("q", map[string]int{"alice": 15})
	limit(3)
	b.tick(0)
	b.wantReadable("q", map[string]int{"alice": 3 + 3})
}
