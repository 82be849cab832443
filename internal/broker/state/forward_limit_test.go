package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testing/testkit"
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
	p.policy("t", policy...)
	return p
}

func TestOnlyExpiriesWaitForDiskSpaceAlsoWhenPagedOut(t *testing.T) {
	testkit.Slow(t)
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

func TestConsumersGetPastAnExpiredMessageThatWaitsForDiskSpace(t *testing.T) {
	p := withFullDisks(t, text(command.ExpiryAddress, "expired"))
	p.send("t", expiringNote(), note("new"))
	p.allow(2, 1)
	held := p.refs()
	p.tick(1000)
	p.settle(2, command.Released, held...)
	for link := uint32(1); link <= 3; link++ {
		p.allow(link, 10)
		p.wantDelivered(note("new") + "/0")
		p.settle(link, command.Accepted, p.refs()...)
	}
	p.tick(hour)
	p.wantDepth("expired", 0, 0)
	p.wantDepth("t", 1, 0)

	p.allowForwards(1 << 20)
	p.tick(0)
	p.wantDepth("expired", 3, 0)
	p.wantDepth("t", 0, 0)
}

func TestDeadLettersWaitForDiskSpaceAndAreNotDeliveredAgain(t *testing.T) {
	rejected := command.Disposition{Outcome: command.Rejected, Reason: "malformed"}
	p := withFullDisks(t, number(command.MaxFailures, 1))
	p.send("t", note("bad"), note("good"))
	p.settleNext(1, rejected)
	p.settleNext(2, command.Disposition{Outcome: command.Modified, Failed: true})
	p.allow(3, 1)
	settles := []command.TxSettle{{Link: 3, Ref: p.refs()[0], Settled: true, Disposition: rejected}}
	wantOutcome(t, p.commit(command.Commit{Settles: settles}), command.TxCommitted, "")
	for link := uint32(1); link <= 3; link++ {
		p.allow(link, 10)
		p.wantDelivered(note("good") + "/0")
		p.settle(link, command.Accepted, p.refs()...)
	}
	p.restartPagingTwin()
	for range 2 * maxDeathRetries {
		p.tick(lastDeathRetry)
		p.wantDepth("t", 1, 0)
	}
	p.wantDepth("DLQ.t", 0, 0)

	p.allowForwards(1 << 20)
	p.tick(lastDeathRetry)
	p.wantDepth("t", 0, 0)
	p.receiver(4, "DLQ.t", 10)
	var got []string
	for _, e := range p.kind(command.EffectDeliver) {
		deaths, _ := msgcodec.Encoded(e.Overlay).Lookup(forward.DeathAnnotation).List32()
		death := deaths.NextEncoded()
		got = append(got, fmt.Sprintf("%s %s %s",
			death.Lookup("queue").Name(), death.Lookup("reason").Name(), death.Lookup("description").Name()))
	}
	slices.Sort(got)
	want := []string{"t::0 rejected malformed", "t::1 max-failures ", "t::2 rejected malformed"}
	if !slices.Equal(got, want) {
		t.Errorf("the deaths are %q, want %q", got, want)
	}
}

func TestLastSubscriptionMovesItsDeadLetterOnFullDisks(t *testing.T) {
	p := withFullDisks(t)
	p.send("t", note("bad"))
	p.settleNext(1, command.Disposition{Outcome: command.Rejected})
	p.settleNext(2, command.Disposition{Outcome: command.Accepted})
	p.settleNext(3, command.Disposition{Outcome: command.Accepted})
	p.tick(firstDeathRetry)
	p.wantDepth("DLQ.t", 1, 0)
	p.wantDepth("t", 0, 0)
}

func TestDeadLetterThatWaitsNeedsFewerAndFewerEntries(t *testing.T) {
	p := withFullDisks(t)
	p.send("t", note("bad"))
	p.settleNext(1, command.Disposition{Outcome: command.Rejected})
	for _, want := range []int64{1000, 2000, 4000, 8000, 16_000, 32_000, 64_000, 128_000, 256_000, 256_000} {
		if got := p.m.Next().Wall - p.wall; got != want {
			t.Fatalf("the next entry is due in %d ms, want %d", got, want)
		}
		p.tick(want)
	}
}
