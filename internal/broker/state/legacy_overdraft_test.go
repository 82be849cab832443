package state

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// withoutOverdraft is like withFullDisks at feature level 7, once the overdraft is used up.
func withoutOverdraft(t *testing.T, policy ...command.PolicyValue) *peer {
	p := newBrokerAt(t, command.Level7).connect(1, "p")
	p.subscribeMany(3, 0)
	p.allowForwards(0)
	p.useUpOverdraft()
	p.policy("t", policy...)
	return p
}

// useUpOverdraft has two subscriptions of a topic of its own reject a large message.
func (p *peer) useUpOverdraft() {
	p.Helper()
	p.subscribed(101, "large", "first", nil)
	p.subscribed(102, "large", "second", nil)
	p.send("large", padded(maxOverdraft))
	for link := uint32(101); link <= 102; link++ {
		p.allow(link, 1)
		p.settle(link, command.Rejected, p.refs()...)
	}
	p.do(1, &command.QueuePurge{Request: 1, Name: "DLQ.large"})
}

func TestAFewBadMessagesDoNotStopTheSubscribersOfFullDisksAtLevel7(t *testing.T) {
	p := withoutOverdraft(t, text(command.ExpiryAddress, "expired"))
	p.allowForwards(1) // renews the overdraft
	p.allowForwards(0)
	p.send("t", expiringNote(), note("bad"))
	p.tick(1000)
	for link := uint32(1); link <= 3; link++ {
		p.allow(link, 1)
		rejection := command.TxSettle{Link: link, Ref: p.refs()[0]}
		rejection.Outcome = command.Rejected
		wantOutcome(t, p.commit(command.Commit{Settles: []command.TxSettle{rejection}}), command.TxCommitted, "")
	}
	p.wantDepth("expired", 3, 0)
	p.wantDepth("DLQ.t", 3, 0)
}

func TestConsumerWaitsBehindAnExpiredMessageAtLevel7(t *testing.T) {
	testkit.Slow(t)
	p := withoutOverdraft(t, text(command.ExpiryAddress, "expired"))
	p.send("t", expiringNote(), note("new"))
	p.tick(1000)
	p.allow(1, 10)
	p.settle(1, command.Accepted)
	if p.one(command.EffectSettled).Pending {
		t.Error("a receive without waiting would not return")
	}
	p.tick(1000)
	p.wantDepth("expired", 0, 0)
	p.wantDepth("t", 2, 0)

	p.allowForwards(1 << 20)
	p.tick(0)
	p.wantDepth("expired", 3, 0)
	p.wantDepth("t", 1, 1)
}

func TestRejectionThatTheDisksCannotTakeIsNotConfirmedAtLevel7(t *testing.T) {
	p := withoutOverdraft(t, number(command.MaxFailures, 1))
	p.send("t", note("a"))
	rejected := command.Disposition{Outcome: command.Rejected}
	p.allow(1, 10)
	refs := p.refs()
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Request: p.next(), Disposition: rejected, Refs: refs})
	if lost := p.one(command.EffectSettled).Refs; !slices.Equal(lost, refs) {
		t.Errorf("lost %v of %v", lost, refs)
	}
	settles := []command.TxSettle{{Link: 1, Ref: p.refs()[0], Settled: true, Disposition: rejected}}
	wantOutcome(t, p.commit(command.Commit{Settles: settles}), command.TxRolledBack, command.ReasonLimit)
	refs = p.refs()
	p.wantDepth("DLQ.t", 0, 0)

	// The last subscription moves the message, and makes no copy.
	for link := uint32(2); link <= 3; link++ {
		p.allow(link, 1)
		p.settle(link, command.Accepted, p.refs()...)
	}
	p.settle(1, command.Rejected, refs...)
	p.wantDepth("DLQ.t", 1, 0)
}

func TestExpiredMessageLeavesItsBackOffOnceTheDisksHaveSpaceAtLevel7(t *testing.T) {
	testkit.Slow(t)
	p := withoutOverdraft(t, text(command.ExpiryAddress, "expired"))
	p.policy("#", number(command.RedeliveryDelay, hour))
	p.allowForwards(1 << 20)
	p.send("t", expiringNote())
	p.allow(2, 1)
	p.allow(1, 1)
	refs := p.refs()
	p.tick(1000) // the timer fires while two links hold the message
	p.allowForwards(0)
	p.send("large", padded(maxOverdraft))
	p.settleNext(101, command.Disposition{Outcome: command.Rejected})

	failed := command.Disposition{Outcome: command.Modified, Failed: true}
	p.do(1, &command.Settle{Conn: p.id, Link: 1, Disposition: failed, Refs: refs})
	p.wantDepth("expired", 1, 0)
	p.allowForwards(1 << 20)
	p.tick(0)
	p.wantDepth("expired", 2, 0)
}

func TestFinalizeFreesAConsumerThatWaitsBehindAnExpiredMessage(t *testing.T) {
	p := withoutOverdraft(t, text(command.ExpiryAddress, "expired"))
	p.send("t", expiringNote(), note("new"))
	p.tick(1000)
	p.allow(1, 10)
	p.wantDepth("t", 2, 0)
	p.finalize()
	p.wantDepth("t", 2, 1)
}
