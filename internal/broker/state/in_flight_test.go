package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

var twoInFlight = number(command.MaxInFlight, 2)

func TestMaxInFlightCountsRetriesButNotWaitingOrHeldMessages(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", retryInHour, twoInFlight, holdFailed)
		p.post("q", "a/a", "b/b", "c/c", "d/d", "e/e")
		p.wantDispatched("1:a", "1:b")
		b := p.refOf("b")
		if got := p.m.Retries("q").Groups().InFlightLimit; got != 2 {
			p.Fatalf("the limit that holds messages back is %d", got)
		}
		p.finish("a", failedAttempt)
		p.finish("c", rejection)
		p.wantDispatched("1:d")
		p.tick(hour)
		p.wantDispatched()
		p.settle(1, command.Accepted, b)
		p.wantDispatched("1:a")
		p.policy("q", retryInHour, holdFailed)
		p.wantDispatched("1:e")
	})
}

func TestMaxInFlightGivesItsPlacesToIdleConsumers(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.policy("q", number(command.MaxInFlight, 3))
	for link := uint32(1); link <= 3; link++ {
		p.receiver(link, "q", 1000)
	}
	p.post("q", "/a", "/b", "/c", "/d", "/e")
	p.wantDispatched("1:a", "2:b", "3:c")
	p.finish("c", acceptance)
	p.finish("d", acceptance)
	p.wantDispatched("3:e")
}

func TestMaxInFlightCountsAPreparedTransaction(t *testing.T) {
	forEachReader(t, func(p *peer) {
		p.policy("q", number(command.MaxInFlight, 1))
		p.post("q", "/a", "/b")
		settle := command.TxSettle{Link: 1, Ref: p.refOf("a"), Disposition: acceptance}
		wantOutcome(t, p.prepare("x", command.Commit{Settles: []command.TxSettle{settle}}), command.TxPrepared, "")
		p.wantDispatched()
		p.branch(command.BranchCommit, "x")
		p.wantDispatched("1:b")
	})
}
