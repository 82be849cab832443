package state

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// allowForwards has each node report space for that many more bytes of forwards.
func (p *peer) allowForwards(bytes uint64) {
	limit := p.m.totals.copied + copyReserve + bytes
	for node := command.NodeID(1); node <= 3; node++ {
		p.system(&command.NodeRoom{Node: node, CopyLimit: limit})
	}
}

// withFullDisks returns a connection with three subscriptions to the topic t, on disks that can take no forward.
func withFullDisks(t *testing.T, policy ...command.PolicyValue) *peer {
	p := newBroker(t).connect(1, "p")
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

func TestAFewBadMessagesDoNotStopTheSubscribersOfFullDisks(t *testing.T) {
	p := withFullDisks(t, text(command.ExpiryAddress, "expired"))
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

func TestOnlyExpiriesWaitForDiskSpaceAlsoWhenPagedOut(t *testing.T) {
	const n = 100
	p := withFullDisks(t)
	p.policy("#", number(command.RedeliveryDelay, 2000))
	p.queues("q")
	p.receiver(4, "q", 0)
	links := []uint32{1, 4}
	for i, address := range []string{"t", "q"} {
		p.policy(address, text(command.ExpiryAddress, "expired"))
		p.send(address, slices.Repeat([]string{note("fails")}, n)...)
		p.failEach(links[i], n)
	}
	for range n {
		p.send("q", expiringNote(), delayedFor(2000, 1)[0])
	}
	p.restartPagingTwin()
	p.tick(2000)
	p.wantDepth("expired", 0, 0)
	for _, s := range []*subscription{p.m.addresses.byName["t"].subs[0], p.m.addresses.byName["q"].queue} {
		if s.delayed.Len() != 0 {
			t.Errorf("%d messages of %s are still delayed", s.delayed.Len(), s.address.name)
		}
	}
	p.allowForwards(1 << 20)
	p.tick(0)
	p.wantDepth("expired", n, 0)
}

func expiringNote() string { return string(withTTL([]byte(note("old")), 4, 1000)) }

func TestScheduledMessagesWaitForDiskSpaceInOrder(t *testing.T) {
	p := withFullDisks(t)
	p.send("t", inASecond("1"), inASecond("22"))
	p.allow(1, 10)
	p.tick(1000)
	p.send("t", inASecond("333"))
	p.tick(1000)
	p.wantDepth("t", 3, 0)
	for i, text := range []string{"1", "22", "333"} {
		before := p.m.addresses.byName["t"].bytes
		p.allowForwards(1)
		p.tick(0)
		if got := p.m.addresses.byName["t"].bytes - before; got != uint64(len(inASecond(text))) {
			t.Errorf("report %d has published %d bytes", i, got)
		}
	}
}

func TestScheduledMessageWaitsUntilAllItsCopiesFit(t *testing.T) {
	p := withTenWildcards(t)
	large := string(withSchedule([]byte(padded(300_000)), 1000))
	p.send(fannedTopic, large, inASecond("small"))
	p.allowForwards(100_000)
	if got := p.trySend(fannedTopic, large); got != command.CondLimit {
		t.Errorf("a message that does not fit got %q", got)
	}
	p.tick(1000)
	p.wantDepth(fannedOut, 0, 0)
	p.allowForwards(10 << 20)
	p.tick(0)
	p.wantDepth(fannedOut, 2, 0)
}

func TestExpiredMessageWaitsForDiskSpaceAndIsNotDelivered(t *testing.T) {
	p := withFullDisks(t, text(command.ExpiryAddress, "expired"))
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

func TestExpiryFreesFullDisksOnceNothingIsForwarded(t *testing.T) {
	p := withFullDisks(t, text(command.ExpiryAddress, "expired"))
	p.send("t", expiringNote())
	p.createAndSend("q", expiringNote())
	p.tick(1000)
	p.wantDepth("q", 0, 0)
	p.wantDepth("t", 1, 0)
	p.policy("t")
	p.tick(0)
	p.wantDepth("t", 0, 0)
}

func TestEvictionToDeadLettersWaitsForDiskSpace(t *testing.T) {
	p := withFullDisks(t, number(command.MaxMessages, 1), number(command.WhenFull, command.FullDeadLetter))
	p.send("t", note("a"), note("b"))
	p.tick(1000)
	p.wantDepth("t", 2, 0)
	p.wantDepth("DLQ.t", 0, 0)
	p.allowForwards(1 << 20)
	p.tick(0)
	p.wantDepth("DLQ.t", 3, 0)
}

func TestRejectionThatTheDisksCannotTakeIsNotConfirmed(t *testing.T) {
	p := withFullDisks(t, number(command.MaxFailures, 1))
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

func TestExpiredMessageLeavesItsBackOffOnceTheDisksHaveSpace(t *testing.T) {
	p := withFullDisks(t, text(command.ExpiryAddress, "expired"))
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
