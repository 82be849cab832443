package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

var holdFailed = number(command.OnDeadLetter, command.DeadLetterHold)

// postMessage sends an encoded message to q.
func (p *peer) postMessage(m []byte) {
	p.do(p.node, &command.Send{Conn: p.id, Link: 99, Request: p.next(), Address: "q", Message: m})
}

// held returns the one message of q that is on hold.
func (p *peer) held() RetryInfo {
	p.Helper()
	all := p.m.Retries("q").DescribeOnHold(RetryPlace{}, 9, p.wall)
	if q, _ := p.m.Queue("q"); len(all) != 1 || q.OnHold != 1 {
		p.Fatalf("%d are on hold: %+v", q.OnHold, all)
	}
	return all[0]
}

func (p *peer) correct(place RetryPlace, body string) uint64 {
	p.Helper()
	p.do(1, &command.BackoffEnd{
		Request: 1, Address: "q", Subscription: place.Subscription, Positions: []uint64{place.Position},
		Body: []byte(body), User: "anna",
	})
	return p.accepted(command.EffectQueue).Number
}

func TestEveryFinalFailureKeepsItsPlaceUntilAnOperatorActs(t *testing.T) {
	for name, failure := range map[string]command.Disposition{
		"rejected":           rejection,
		"max-failures":       failedAttempt,
		"undeliverable-here": {Outcome: command.Modified, UndeliverableHere: true},
	} {
		t.Run(name, func(t *testing.T) {
			forEachReader(t, func(p *peer) {
				p.policy("q", number(command.MaxFailures, 1), holdFailed)
				p.post("q", "a/a1", "a/a2")
				p.finish("a1", failure)
				p.wantDispatched()
				p.tick(1000 * hour)
				p.post("q", "a/a3", "b/b1")
				p.wantDispatched("1:b1")
				if x := p.held(); x.Group != "a" || !x.HoldsGroup || x.LastError != name {
					p.Fatalf("listed %+v", x)
				}
				p.endBackoff(false)
				p.finish("a1", failure)
				p.wantDispatched()
				p.endBackoff(false)
				p.finish("a1", acceptance)
				p.finish("a2", failure)
				p.endBackoff(true)
				p.wantDispatched("1:a3")
				p.wantDepth("DLQ.q", 1, 0)
			})
		})
	}
}

func TestFailureWithoutAGroupIsADeadLetter(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", holdFailed)
		p.post("q", "/x")
		p.finish("x", rejection)
		p.wantDepth("DLQ.q", 1, 0)
	})
}

func TestHeldMessageOutlastsEveryRuleThatRemovesMessages(t *testing.T) {
	for name, rules := range map[string][]command.PolicyValue{
		"expiry":          {number(command.MaxTTL, 1000), holdFailed},
		"eviction":        {number(command.MaxMessages, 1), number(command.WhenFull, command.FullRing), holdFailed},
		"no such setting": {number(command.MaxFailures, 3)},
	} {
		t.Run(name, func(t *testing.T) {
			forEachReader(t, func(p *peer) {
				p.policy("q", holdFailed)
				p.postMessage(withTTL(grouped("a", false, []byte("a1")), 4, 5000))
				p.finish("a1", rejection)
				p.policy("q", rules...)
				p.post("q", "a/a2", "a/a3")
				p.tick(hour)
				p.wantDispatched()
				p.do(1, &command.QueuePause{Name: "q", Paused: true})
				p.endBackoff(false)
				p.tick(hour)
				p.do(1, &command.QueuePause{Name: "q"})
				p.wantDispatched("1:a1")
				e := p.one(command.EffectDeliver)
				if deaths := parseDeaths(e.Overlay); e.TTL != 0 || len(deaths) != 1 || deaths[0].reason != forward.ReasonMoved {
					p.Fatalf("its client may discard it: TTL %d, overlay %q", e.TTL, e.Overlay)
				}
			})
		})
	}
}

func TestHeldMessageIsNotReplacedByALastValue(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", text(command.LastValueKey, "colour"), holdFailed)
	p.receiver(1, "q", 9)
	post := func(id string) { p.postMessage(grouped("a", false, unique("id", id, id, 1))) }
	post("first")
	first := p.refs()
	post("while it is out")
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: rejection, Refs: first})
	post("while it is held")
	p.policy("q", number(command.MaxTTL, hour), text(command.LastValueKey, "colour"), holdFailed)
	p.held()
	p.wantDepth("q", 2, 0)
	p.endBackoff(false)
	if got := p.refs(); len(got) != 1 || got[0].Message != first[0].Message {
		t.Fatalf("delivered %v, want %v", got, first)
	}
}

func TestMessageThatExpiresBehindAHeldOneIsADeadLetter(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", number(command.MaxFailures, 1), holdFailed)
		p.post("q", "a/a1")
		p.finish("a1", rejection)
		p.postMessage(withTTL(grouped("a", false, []byte("a2")), 4, 5000))
		p.tick(hour)
		p.wantDepth("DLQ.q", 1, 0)
	})
}

func TestNoPriorityPassesARetriedMessage(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", holdFailed)
	p.receiver(1, "q", 9)
	p.post("q", "a/a1")
	p.finish("a1", rejection)
	p.postMessage(withPriority(grouped("a", false, []byte("urgent")), 9))
	p.endBackoff(false)
	p.finish("a1", command.Disposition{Outcome: command.Released})
	p.finish("a1", acceptance)
	p.wantDispatched("1:urgent")
}

func TestCorrectedMessageKeepsItsPlaceAndItsAttempts(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", holdFailed)
		p.post("q", "a/wrong", "a/a2")
		p.finish("wrong", rejection)
		place := p.held().RetryPlace
		if n := p.correct(place, "right"); n != 1 {
			p.Fatalf("corrected %d", n)
		}
		p.wantDispatched("1:right")
		e := p.one(command.EffectDeliver)
		if deaths := parseDeaths(e.Overlay); e.Ref.Attempt != 2 || e.FirstAcquirer || len(deaths) != 2 {
			p.Fatalf("attempt %d, first-acquirer %v, deaths %v", e.Ref.Attempt, e.FirstAcquirer, deaths)
		}
		p.finish("right", failedAttempt)
		p.finish("right", acceptance)
		p.wantDispatched("1:a2")
		if n := p.correct(place, "again"); n != 0 {
			p.Fatalf("a repeated correction changed %d messages", n)
		}
	})
}

func TestCorrectionReachesOnlyItsOwnSubscription(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", holdFailed)
	for link := uint32(1); link <= 2; link++ {
		p.attach(&command.LinkOpen{
			Link: link, Address: "q", Create: true, Routing: command.Multicast,
			Subscription: command.Subscription{Name: fmt.Sprint("s", link), Durable: true},
		}, 2-link)
	}
	p.post("q", "a/wrong")
	p.finish("wrong", rejection)
	p.allow(1, 9)
	p.correct(p.held().RetryPlace, "right")
	p.wantDispatched("1:right")
	p.allow(2, 9)
	p.finish("wrong", acceptance)
	p.wantDispatched()
}

func TestCorrectedDeadLetterLeavesItsCopiesAlone(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.receiver(1, "q", 9)
	p.receiver(2, "copies", 0)
	p.post("q", "a/wrong")
	p.finish("wrong", rejection)
	p.do(1, p.move("DLQ.q", "copies", true, nil))
	retry := p.move("DLQ.q", "q", false, nil)
	retry.Body, retry.User = []byte("right"), "anna"
	p.do(1, retry)
	p.wantDispatched("1:right")
	p.wantDepth("DLQ.q", 0, 0)
	p.allow(2, 1)
	p.wantDispatched("2:wrong")
}

func TestCorrectedMessageNamesItsCorrectorAsItsSender(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", number(command.StampSender, 1), holdFailed)
	p.receiver(1, "q", 9)
	p.post("q", "a/wrong")
	p.finish("wrong", rejection)
	p.correct(p.held().RetryPlace, "right")
	head := msgcodec.SplitHead([]byte(p.body(p.one(command.EffectDeliver))))
	if sender := string(head.UserID()); sender != "anna" {
		t.Fatalf("its sender is %q", sender)
	}
}

func TestPurgeFreesAHeldGroup(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", holdFailed)
		for _, retried := range []bool{false, true} {
			p.post("q", "a/a1")
			p.finish("a1", rejection)
			p.do(1, &command.QueuePause{Name: "q", Paused: true})
			if retried {
				p.endBackoff(false)
			}
			p.do(1, &command.QueuePurge{Name: "q"})
			p.do(1, &command.QueuePause{Name: "q"})
		}
		p.post("q", "a/a2")
		p.wantDispatched("1:a2")
	})
}

func TestRetriedMessageGoesOutAlthoughHeldGroupsFillTheMemory(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", holdFailed)
	p.receiver(1, "q", 0)
	p.post("q", "a/a1", "b/b1", "c/c1", "d/d1", "e/e1")
	p.system(&command.NodeRoom{Node: 1, Memory: 6 * groupCost})
	for range 4 {
		p.settleNext(1, rejection)
	}
	p.allow(1, 1)
	p.wantDispatched()
	p.endBackoff(false)
	p.wantDispatched("1:a1")
}
