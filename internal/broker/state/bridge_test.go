package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// claimSource attaches a consumer to the queue out, and claims it for a run of another cluster's bridge.
func (b *testBroker) claimSource(run, last uint64) *peer {
	p := b.connect(1, fmt.Sprint("source", run))
	p.receiver(1, "out", 0)
	b.do(1, &command.BridgeClaim{Conn: p.id, Link: 1, Name: "b@1", Generation: 1, Run: run, Numbered: true, Last: last})
	return p
}

func (b *testBroker) claimTarget(generation, run uint64) (p *peer, last uint64) {
	p = b.connect(1, fmt.Sprint("target", run))
	b.do(1, &command.BridgeClaim{Conn: p.id, Name: "b@1", Generation: generation, Run: run, Numbered: true})
	return p, b.one(command.EffectQueue).Number
}

func (p *peer) step(body string, after, number uint64) {
	p.do(1, &command.Send{
		Conn: p.id, Link: 1, Address: "in", Message: []byte(note(body)),
		Step: command.BridgeStep{After: after, Number: number},
	})
}

const year = 365 * retention

func bridgeSourceScenario(b *testBroker) {
	b.queues("out")
	b.connect(2, "producer").send("out", note("a"), note("b"), note("c"))
	first := b.claimSource(1, 0)
	first.allow(1, 10)
	b.do(1, &command.ConnEnd{Conn: first.id, Cause: command.EndReset})
	b.tick(year)
	b.wantContents("out", "a! b! c!")
	b.claimSource(1, 1)
	b.wantRefusal("a later run")
	b.claimSource(2, 4)
	b.wantRefusal("lost its record")
	second := b.claimSource(3, 2)
	b.wantContents("out", "c")
	second.allow(1, 10)
	if b.one(command.EffectDeliver).Request != 4 {
		b.Fatalf("the returned message has the number %d, want 4", b.one(command.EffectDeliver).Request)
	}
	b.claimSource(4, 1)
	b.wantRefusal("the target no longer knows")
	b.newTimeline()
	b.claimSource(5, 2)
	b.wantRefusal("restored")
	b.wantContents("out", "c!")
	b.do(1, &command.BridgeChange{Name: "b@1", Action: command.BridgeRelease})
	b.wantContents("out", "c")
	b.wantNoKeys(keys.BridgeClaim)
}

func TestBridgeSourceHoldsMessagesUntilTheTargetsNumberDecidesThem(t *testing.T) {
	bridgeSourceScenario(newBroker(t))
}

func TestBridgeTargetTakesOnlyTheNextMessageOfTheLatestRun(t *testing.T) {
	b := newBroker(t)
	b.queues("in")
	old, _ := b.claimTarget(1, 1)
	old.step("a", 0, 3)
	old.step("c", 4, 5)
	b.wantRefusal("an earlier message")
	b.tick(year)
	current, last := b.claimTarget(1, 2)
	if last != 3 {
		t.Fatalf("after a year, the last number is %d, want 3", last)
	}
	old.step("b", 3, 4)
	b.wantRefusal("this run of the bridge is over")
	current.step("b", 3, 4)
	if _, last = b.claimTarget(2, 1); last != 0 {
		t.Fatalf("a new generation starts at %d", last)
	}
	b.claimTarget(1, 3)
	b.wantRefusal("a later run")
	b.wantContents("in", "a b")
}

func bridgeLifeScenario(b *testBroker) {
	b.do(1, &command.QueueCreate{Name: "prices", Routing: command.Multicast})
	put := &command.BridgePut{Bridge: command.Bridge{
		Name: "b", From: command.BridgeEnd{Address: "prices"}, To: command.BridgeEnd{Hosts: []string{"eu:1"}, Address: "in"},
		User: "link", Password: "canary",
	}}
	b.do(1, put)
	put.Bridge.Password, put.Bridge.To.Hosts = "", []string{"us:1"}
	b.do(1, put)
	b.connect(2, "publisher").send("prices", note("a"))
	info := b.m.Bridges(b.wall)[0]
	if shown := fmt.Sprintf("%v %+v %#v", info, info, info); info.Password != "canary" || info.Waiting != 1 ||
		info.To.Hosts[0] != "us:1" || strings.Contains(shown, "canary") {
		b.Fatal(shown)
	}
	put.Bridge.To.Address = "other"
	b.do(1, put)
	b.wantRefusal("cannot change")
	wantState := func(want command.BridgeState) {
		b.Helper()
		if got := b.m.Bridges(b.wall)[0].State; got != want {
			b.Fatalf("the bridge is %s, want %s", got, want)
		}
	}
	b.do(1, &command.BridgeReport{Name: "b", Revision: info.Revision, Run: 1, State: command.BridgeBlocked, Error: "full"})
	wantState(command.BridgeBlocked)
	b.do(1, &command.BridgeChange{Name: "b", Action: command.BridgePause})
	b.do(1, &command.BridgeReport{Name: "b", Revision: info.Revision, Run: 1, State: command.BridgeRunning})
	wantState(command.BridgePaused)
	b.newTimeline()
	b.do(1, &command.BridgeChange{Name: "b", Action: command.BridgeResume})
	wantState(command.BridgeHalted)
	b.do(1, &command.BridgeChange{Name: "b", Action: command.BridgeReset})
	wantState(command.BridgeConnecting)
	b.do(1, &command.BridgeChange{Name: "b", Action: command.BridgeDelete})
	b.wantNoKeys(keys.Bridge, keys.Subscription)
}

func TestBridgeKeepsItsPasswordAndSubscriptionUntilItIsDeleted(t *testing.T) {
	bridgeLifeScenario(newBroker(t))
}

func TestSecretReplacesAPasswordFromLevel4(t *testing.T) {
	b := newBrokerAt(t, command.Level4)
	b.queues("out")
	put := &command.BridgePut{Bridge: command.Bridge{
		Name: "b", From: command.BridgeEnd{Address: "out"}, To: command.BridgeEnd{Hosts: []string{"eu:1"}, Address: "in"},
		User: "link", Password: "stored",
	}}
	b.do(1, put)
	put.Bridge.Password = ""
	put.Bridge.SecretName = "eu-link"
	if level := command.LevelOf(put); level != command.Level5 {
		t.Errorf("a secret needs level %d", level)
	}
	b.finalize()
	b.do(1, put)
	if got := b.m.Bridges(0)[0]; got.Password != "" || got.SecretName != "eu-link" {
		t.Errorf("password %q, secret %q", string(got.Password), got.SecretName)
	}
}

// subscribeAsBridge opens the topic prices for a run of another cluster's bridge.
func (b *testBroker) subscribeAsBridge(user string, key byte, run, last uint64) *peer {
	p := b.connectAs(1, &command.ConnOpen{Principal: user, ContainerID: "b@1"})
	b.do(1, &command.LinkOpen{
		Conn: p.id, Link: 1, Address: "prices", Subscription: command.Subscription{Durable: true, Name: "b"},
		Bridge: &command.BridgeClaim{
			Link: 1, Name: "b@1", Generation: 1, Run: run, Numbered: true, Last: last, Key: command.BridgeKey{key},
		},
	})
	return p
}

func TestOnlyItsKeyPassesABridgesEndToAnotherUser(t *testing.T) { bridgeTakeoverScenario(newBroker(t)) }

func bridgeTakeoverScenario(b *testBroker) {
	wantOwner := func(user string, depth uint64) {
		b.Helper()
		subs, claims := b.m.Subscriptions(0), b.m.BridgeClaims()
		if len(subs) != 1 || subs[0].Principal != user || subs[0].Depth != depth || len(claims) != 1 ||
			claims[0].Principal != user {
			b.Fatalf("subscriptions %+v, claims %+v", subs, claims)
		}
	}
	b.do(1, &command.QueueCreate{Name: "prices", Routing: command.Multicast})
	b.subscribeAsBridge("old", 7, 1, 0).allow(1, 10)
	b.connect(2, "publisher").send("prices", note("a"), note("b"), note("c"))
	for i, key := range []byte{0, 8} {
		b.subscribeAsBridge("other", key, uint64(2+i), 2)
		b.wantRefusal("lost its record")
		wantOwner("old", 3)
	}
	b.subscribeAsBridge("new", 7, 5, 2)
	wantOwner("new", 1)
	b.subscribeAsBridge("old", 7, 4, 2)
	b.wantRefusal("a later run")
	wantOwner("new", 1)
	b.do(1, &command.BridgeChange{Name: "b@1", Action: command.BridgeRelease})
	b.wantNoKeys(keys.BridgeClaim, keys.Subscription)
}

func TestBridgeKeepsTheKeyThatItsPeerHasStored(t *testing.T) { bridgePeerScenario(newBroker(t)) }

func bridgePeerScenario(b *testBroker) {
	b.queues("out")
	b.do(1, &command.BridgePut{Bridge: command.Bridge{
		Name: "b", From: command.BridgeEnd{Address: "out"}, To: command.BridgeEnd{Hosts: []string{"eu:1"}, Address: "in"},
		User: "link", SecretName: "link", RequireBody: true,
	}})
	first := b.m.Bridges(0)[0]
	for _, key := range []command.BridgeKey{{}, first.Key} {
		b.do(1, &command.BridgeReport{
			Name: "b", Revision: first.Revision, Run: 1, State: command.BridgeRunning,
			Peer: command.BridgePeer{Kind: command.PeerOncemQ, Cluster: [16]byte{2}, Key: key},
		})
		if got := b.m.Bridges(0)[0]; got.FixedUser != key.IsZero() || !got.RemoteEnd {
			b.Errorf("%+v", got)
		}
	}
	b.do(1, &command.UserPut{Rule: command.UserNew, Name: "first", Seed: [32]byte{9}})
	if first.Key.IsZero() || b.m.Bridges(0)[0].Key != first.Key {
		b.Error("the first user has changed the key")
	}
	if got := b.m.Bridges(0)[0]; !got.RequireBody {
		b.Errorf("%+v", got)
	}
}

func TestBridgesEndWithoutAKeyPassesToNobody(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.QueueCreate{Name: "prices", Routing: command.Multicast})
	b.subscribeAsBridge("old", 0, 1, 0).allow(1, 10)
	b.connect(2, "publisher").send("prices", note("a"))
	b.subscribeAsBridge("other", 0, 2, 1)
	b.wantRefusal("lost its record")
}

func bridgeAttemptsScenario(b *testBroker) {
	b.queues("in")
	b.do(1, &command.BridgePut{Bridge: command.Bridge{
		Name: "b", From: command.BridgeEnd{Hosts: []string{"old:1"}, Address: "out"}, To: command.BridgeEnd{Address: "in"},
	}})
	report := func(run uint64, kind command.AttemptKind, state command.BridgeState, want uint64) {
		b.Helper()
		b.do(1, &command.BridgeReport{
			Name: "b", Revision: b.m.Bridges(b.wall)[0].Revision, Run: run, State: state, Attempt: kind,
			Peer: command.BridgePeer{Kind: command.PeerForeign},
		})
		if got := b.m.Bridges(b.wall)[0].Attempts.Count; got != want {
			b.Fatalf("%d attempts are counted, want %d", got, want)
		}
	}
	report(1, command.FurtherAttempt, command.BridgeRunning, 1)
	report(1, command.FurtherAttempt, command.BridgeBlocked, 1)
	report(2, command.FurtherAttempt, command.BridgeRunning, 2)
	report(2, command.FirstAttempt, command.BridgeRunning, 1)
	b.do(1, &command.BridgeChange{Name: "b", Action: command.BridgePause})
	b.do(1, &command.BridgeChange{Name: "b", Action: command.BridgeResume})
	report(3, command.NoAttempt, command.BridgeConnecting, 1)
	report(4, command.FurtherAttempt, command.BridgeHalted, 2)
	b.do(1, &command.BridgeChange{Name: "b", Action: command.BridgeReset})
	report(5, command.FurtherAttempt, command.BridgeRunning, 1)
}

func TestBridgeCountsEachAttemptOnceUntilItIsReset(t *testing.T) {
	bridgeAttemptsScenario(newBroker(t))
}

func TestDroppedRepeatDoesNotCountAsMoved(t *testing.T) {
	for level, want := range map[uint32]uint64{command.Level5: 2, command.Level6: 1} {
		b := newBrokerAt(t, level)
		b.queues("in")
		p := b.connect(1, "target")
		b.do(1, &command.BridgeClaim{Conn: p.id, Name: "b@1", Generation: 1, Run: 1})
		for n := range uint64(2) {
			b.do(1, &command.Send{
				Conn: p.id, Link: 1, Address: "in", Message: unique("_AMQ_DUPL_ID", "1", "m", 1),
				Step: command.BridgeStep{After: n, Number: n + 1},
			})
		}
		b.wantDepth("in", 1, 0)
		if got := b.m.BridgeClaims()[0].Moved; got != want {
			t.Errorf("level %d counts %d messages as moved, want %d", level, got, want)
		}
	}
}
