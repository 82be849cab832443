package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

var (
	serialGroups = number(command.Groups, command.GroupsSerial)
	retryInHour  = number(command.RedeliveryDelay, hour)
	acceptance   = command.Disposition{Outcome: command.Accepted}
)

// finish settles the last entry's delivery of the message with that text.
func (p *peer) finish(text string, d command.Disposition) {
	p.Helper()
	ref := p.refOf(text)
	for _, e := range p.kind(command.EffectDeliver) {
		if e.Ref == ref {
			p.do(p.node, &command.Settle{Conn: p.id, Link: e.Link, Disposition: d, Refs: []command.DeliveryRef{ref}})
			return
		}
	}
}

// forEachReader runs a test with each kind of consumer of the address q. It is link 1, with ample credit.
func forEachReader(t *testing.T, test func(p *peer)) {
	unshared, shared := command.Subscription{Name: "s", Durable: true}, command.Subscription{Name: "s", Shared: true}
	selector := parsed(t, "JMSPriority = 4")
	for name, open := range map[string]command.LinkOpen{
		"queue":                        {},
		"queue with a selector":        {Filter: selector},
		"unshared subscription":        {Routing: command.Multicast, Subscription: unshared},
		"shared subscription":          {Routing: command.Multicast, Subscription: shared},
		"subscription with a selector": {Routing: command.Multicast, Subscription: unshared, Filter: selector},
	} {
		t.Run(name, func(t *testing.T) {
			p := newBroker(t).connect(1, "p")
			open.Link, open.Address, open.Create = 1, "q", true
			p.attach(&open, 100)
			test(p)
		})
	}
}

func TestDeliveryIsUnorderedOnlyOutsideGroupsAndExclusiveQueues(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.receiver(1, "q", 100)
	for _, c := range []struct {
		message   string
		exclusive uint64
		want      bool
	}{{"/x", 0, true}, {"a/a1", 0, false}, {"/y", 1, false}} {
		p.policy("q", number(command.Exclusive, c.exclusive))
		p.post("q", c.message)
		if got := p.one(command.EffectDeliver).Unordered; got != c.want {
			t.Errorf("%+v: Unordered is %v", c, got)
		}
	}
}

func TestSerialGroupHasOneMessageOutForAnyConsumer(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", serialGroups)
	p.receiver(1, "q", 100)
	p.post("q", "a/a1", "a/a2", "a/a3", "b/b1", "/x", "/y")
	p.wantDispatched("1:a1", "1:b1", "1:x", "1:y")
	for i, e := range p.kind(command.EffectDeliver) {
		if e.Serial != (i < 2) {
			t.Errorf("delivery %d has Serial %v", i, e.Serial)
		}
	}
	first := p.refOf("a1")
	p.receiver(2, "q", 100)
	p.wantDispatched()
	p.settle(1, command.Accepted, first)
	p.wantDispatched("2:a2")
	p.finish("a2", command.Disposition{Outcome: command.Released})
	p.wantDispatched("2:a2")
}

func TestSerialGroupWaitsAloneForItsRetryAndGoesOnAfterADeadLetter(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", number(command.MaxFailures, 2), retryInHour, serialGroups)
		p.post("q", "a/a1", "a/a2")
		p.finish("a1", failedAttempt)
		p.wantDispatched()
		p.post("q", "a/a3", "b/b1")
		p.wantDispatched("1:b1")
		p.tick(hour)
		p.wantDispatched("1:a1")
		p.finish("a1", failedAttempt)
		p.wantDispatched("1:a2")
		p.wantDepth("DLQ.q", 1, 0)
	})
}

func (p *peer) endBackoff(deadLetter bool) {
	p.Helper()
	place := p.m.Retries("q").Places(RetryPlace{}, 1)[0]
	p.do(1, &command.BackoffEnd{
		Request: 1, Address: "q", Subscription: place.Subscription, DeadLetter: deadLetter,
		Positions: []uint64{place.Position},
	})
	if e := p.accepted(command.EffectQueue); e.Number != 1 {
		p.Fatalf("%d back-offs have ended", e.Number)
	}
}

func TestWhateverRemovesTheWaitingMessageFreesItsGroup(t *testing.T) {
	ring := []command.PolicyValue{number(command.MaxMessages, 1), number(command.WhenFull, command.FullRing)}
	for name, remove := range map[string]func(p *peer){
		"purge":       func(p *peer) { p.do(1, &command.QueuePurge{Name: "q"}) },
		"dead letter": func(p *peer) { p.endBackoff(true) },
		"expiry":      func(p *peer) { p.policy("#", number(command.MaxTTL, 1000)); p.tick(2000) },
		"eviction":    func(p *peer) { p.policy("#", ring...) },
	} {
		t.Run(name, func(t *testing.T) {
			forEachReader(t, func(p *peer) {
				p.policy("q", retryInHour, serialGroups)
				p.post("q", "a/a1")
				p.finish("a1", failedAttempt)
				remove(p)
				p.post("q", "a/a2")
				p.wantDispatched("1:a2")
			})
		})
	}
}

func TestMovingTheWaitingMessageFreesItsGroup(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", retryInHour, serialGroups)
	p.receiver(1, "q", 100)
	p.post("q", "a/a1")
	p.finish("a1", failedAttempt)
	move := p.move("q", "", false, nil)
	p.post("q", "a/a2")
	p.do(1, move)
	p.wantDispatched("1:a2")
}

func TestOperatorSeesAndEndsABackOff(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", retryInHour, serialGroups)
		p.post("q", "a/a1", "a/a2")
		p.finish("a1", retryAfter(5000))
		got := p.m.Retries("q").Describe(RetryPlace{}, 9, p.wall+3000)
		if len(got) != 1 || got[0].Group != "a" || !got[0].HoldsGroup || got[0].Attempts != 1 || got[0].Age != 3 ||
			got[0].LastError != "busy" || got[0].Due != p.wall+5000 {
			p.Fatalf("listed %+v at %d", got, p.wall)
		}
		p.endBackoff(false)
		p.wantDispatched("1:a1")
	})
}

func TestSerialGroupsBeginOnceEarlierDeliveriesAreSettled(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", retryInHour)
		p.post("q", "a/a1", "a/a2", "b/b1")
		first, second := p.refOf("a1"), p.refOf("a2")
		p.finish("b1", failedAttempt)
		p.policy("q", retryInHour, serialGroups)
		p.post("q", "a/a3", "a/a4", "b/b2")
		p.wantDispatched()
		p.settle(1, command.Accepted, first)
		p.wantDispatched()
		p.settle(1, command.Accepted, second)
		p.wantDispatched("1:a3")
	})
}

func TestSerialGroupWaitsForAPreparedTransaction(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", serialGroups)
		p.post("q", "a/a1", "a/a2")
		settle := command.TxSettle{Link: 1, Ref: p.refOf("a1"), Disposition: acceptance}
		wantOutcome(t, p.prepare("x", command.Commit{Settles: []command.TxSettle{settle}}), command.TxPrepared, "")
		p.wantDispatched()
		p.branch(command.BranchCommit, "x")
		p.wantDispatched("1:a2")
	})
}

func TestWaitingGroupsAreNotEvictedButStayWithinMemory(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.m.backlog.maxGroups = 2
	p.policy("q", retryInHour, serialGroups)
	p.receiver(1, "q", 0)
	for i := range 5 {
		p.post("q", fmt.Sprintf("%d/first%d", i, i), fmt.Sprintf("%d/second", i))
	}
	p.system(&command.NodeRoom{Node: 1, Memory: 6 * groupCost})
	for range 4 {
		p.settleNext(1, failedAttempt)
	}
	p.allow(1, 100)
	p.wantDispatched()
	p.endBackoff(false)
	p.wantDispatched("1:first0")
	p.system(&command.NodeRoom{Node: 1, Memory: 1 << 30})
	p.tick(0)
	p.wantDispatched("1:first4")
}

// The twin of each entry checks that no work is left which only a restarted node would do.
func TestSelectorKeepsUpWithASerialGroupBesideAPlainConsumer(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", serialGroups)
	p.attach(&command.LinkOpen{Link: 1, Address: "q", Create: true, Filter: parsed(t, "JMSPriority < 5")}, 100)
	p.receiver(2, "q", 100)
	p.post("q", "a/a1", "a/a2")
	p.finish("a1", acceptance)
	p.wantDispatched("2:a2")
}
