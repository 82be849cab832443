package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

func expiresAfter(ms uint64) command.PolicyValue { return number(command.SubscriptionExpiry, ms) }

// withAbandonedSubscription returns a connection that has left the durable subscription t::audit with two messages.
func withAbandonedSubscription(t *testing.T) *peer {
	p := newBroker(t).connect(1, "p")
	p.subscribed(1, "t", "audit", nil)
	p.send("t", note("a"), note("b"))
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 1})
	return p
}

// wantExpiryIn checks that the only subscription of t stays until that many ms have passed, and no longer.
func (b *testBroker) wantExpiryIn(ms int64) {
	b.Helper()
	b.tick(ms - 1)
	b.wantSubscriptions(1)
	b.tick(1)
	b.wantSubscriptions(0)
	b.wantNoKeys(keys.Disposal, keys.Subscription, keys.Message)
}

func (b *testBroker) wantSubscriptions(want int) {
	b.Helper()
	if got := b.m.SubscriptionsOf("t", b.wall); len(got) != want {
		b.Fatalf("t has the subscriptions %+v, want %d", got, want)
	}
}

func TestSubscriptionExpiryCountsFromThePolicyAndReportsTheMessages(t *testing.T) {
	p := withAbandonedSubscription(t)
	p.tick(hour)
	p.policy("#", expiresAfter(5000))
	p.uptime += 5000
	p.system(&command.Tick{})
	want := command.ExpiredSubscription{
		Topic: "t", Name: "audit", User: "alice", ClientID: "p", Messages: 2, UnusedMillis: 5000,
	}
	if got := p.one(command.EffectSubscriptionExpired).Detail.(*command.ExpiredSubscription); *got != want {
		t.Errorf("got %+v, want %+v", *got, want)
	}
	p.wantSubscriptions(0)
}

func TestSubscriptionExpiryStartsAgainOnlyIfItsValueChanges(t *testing.T) {
	p := withAbandonedSubscription(t)
	p.policy("t", expiresAfter(9000))
	p.tick(8000)
	p.policy("t", expiresAfter(5000))
	p.tick(3000)
	p.policy("t", number(command.MaxFailures, 3), expiresAfter(5000))
	p.wantExpiryIn(2000)
}

func TestSubscriptionStaysOnceItsExpiryIsRemoved(t *testing.T) {
	p := withAbandonedSubscription(t)
	p.policy("#", expiresAfter(5000))
	p.policy("t", expiresAfter(0))
	p.tick(hour)
	p.wantSubscriptions(1)
	p.wantNoKeys(keys.Disposal)
}

func TestSubscriptionExpiryIgnoresTheTimeWhileTheClusterIsDown(t *testing.T) {
	p := withAbandonedSubscription(t)
	p.policy("t", expiresAfter(5000))
	p.wall += hour
	p.wantExpiryIn(5000)
}

func TestSubscriptionExpiryCountsFromTheLastConsumer(t *testing.T) {
	p := withAbandonedSubscription(t)
	p.policy("t", expiresAfter(5000))
	p.tick(4000)
	p.subscribed(2, "t", "audit", nil)
	p.tick(hour)
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2})
	p.wantExpiryIn(5000)
}

func TestSubscriptionExpiryStartsAgainAfterAPause(t *testing.T) {
	for name, pause := range map[string]func(p *peer, paused bool) command.Command{
		"topic": func(_ *peer, paused bool) command.Command { return &command.QueuePause{Name: "t", Paused: paused} },
		"subscription": func(p *peer, paused bool) command.Command {
			c := &command.SubscriptionChange{Topic: "t", ID: p.m.SubscriptionsOf("t", 0)[0].ID}
			c.Action = command.SubscriptionResume
			if paused {
				c.Action = command.SubscriptionPause
			}
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := withAbandonedSubscription(t)
			p.policy("t", expiresAfter(5000))
			p.do(1, pause(p, true))
			p.tick(hour)
			p.wantSubscriptions(1)
			p.do(1, pause(p, false))
			p.wantExpiryIn(5000)
		})
	}
}

func TestSubscriptionExpiryWaitsForAPreparedTransaction(t *testing.T) {
	p := withAbandonedSubscription(t)
	p.policy("t", expiresAfter(5000))
	p.subscribed(2, "t", "audit", nil)
	p.allow(2, 1)
	wantOutcome(t, p.prepare("x", command.Commit{Settles: accept(2, p.refs()...)}), command.TxPrepared, "")
	p.do(1, &command.LinkEnd{Conn: p.id, Link: 2})
	p.tick(hour)
	p.wantSubscriptions(1)
	p.do(1, &command.Branch{Conn: p.id, Action: command.BranchCommit, XID: "x"})
	p.wantExpiryIn(5000)
}

func TestSubscriptionExpiryReachesAnOperatorsSubscriptionButNotABridges(t *testing.T) {
	p := withAbandonedSubscription(t)
	p.policy("t", expiresAfter(5000))
	p.do(1, &command.SubscriptionCreate{Topic: "t", Name: "later", User: command.Anonymous, Shared: true})
	p.do(1, &command.BridgePut{Bridge: command.Bridge{
		Name: "b", From: command.BridgeEnd{Address: "t"}, To: command.BridgeEnd{Hosts: []string{"eu:1"}, Address: "in"},
	}})
	p.wantSubscriptions(3)
	p.tick(5000)
	p.wantSubscriptions(1)
	if left := p.m.SubscriptionsOf("t", 0)[0]; left.Principal != command.BridgePrincipal {
		t.Errorf("%+v is left", left)
	}
}

func TestSubscriptionEndsWithTheEarlierOfItsTwoDisposals(t *testing.T) {
	for _, times := range [][2]uint64{{2000, 5000}, {5000, 2000}, {2000, 2000}} {
		p := newBroker(t).connect(1, "p")
		p.policy("t", expiresAfter(times[0]))
		p.attach(&command.LinkOpen{
			Link: 1, Address: "t", Create: true, Routing: command.Multicast,
			Subscription: command.Subscription{Durable: true, Name: "audit"}, Disposal: command.Disposal{UnusedMillis: times[1]},
		}, 0)
		p.do(1, &command.LinkEnd{Conn: p.id, Link: 1})
		p.wantExpiryIn(2000)
	}
}

func TestSubscriptionExpiryWithoutAUnitIsRefused(t *testing.T) {
	if CheckPolicy("t", []command.PolicyValue{expiresAfter(7)}) == nil {
		t.Error("7 ms were accepted")
	}
}
