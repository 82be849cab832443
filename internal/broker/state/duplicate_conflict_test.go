package state

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// used returns a message with the duplicate ID that these tests use again and again.
func used(body string) string { return string(unique("_AMQ_DUPL_ID", "order-7", body, 1)) }

func usedSends(to string, bodies ...string) (sends []command.TxSend) {
	for _, body := range bodies {
		sends = append(sends, command.TxSend{Address: to, Message: []byte(used(body))})
	}
	return sends
}

// Each way of sending makes one dead letter of each other body, and skips all repeats (C9).
func TestOtherBodyIsOneDeadLetter(t *testing.T) { testOtherBodyIsOneDeadLetter(t) }

func testOtherBodyIsOneDeadLetter(t testing.TB) {
	bodies := []string{"placed", "cancelled", "placed", "cancelled", "paid"}
	ways := []func(p *peer, sends []command.TxSend){
		func(p *peer, sends []command.TxSend) {
			for _, s := range sends {
				p.send("q", string(s.Message))
			}
		},
		func(p *peer, sends []command.TxSend) {
			wantOutcome(t, p.commit(command.Commit{Sends: sends}), command.TxCommitted, "")
		},
		func(p *peer, sends []command.TxSend) {
			wantOutcome(t, p.prepare("x", command.Commit{Sends: sends}), command.TxPrepared, "")
			p.branch(command.BranchCommit, "x")
			p.branch(command.BranchForget, "x")
		},
		func(p *peer, sends []command.TxSend) {
			for _, s := range sends {
				p.do(1, &command.Publish{Address: "q", Message: s.Message})
			}
		},
	}
	for _, way := range ways {
		b := newBroker(t)
		b.queues("q")
		p := b.connect(1, "c")
		for range 2 {
			way(p, usedSends("q", bodies...))
			b.wantContents("q", "placed")
			b.wantContents("DLQ.q", "cancelled paid")
		}
		b.wantDuplicates(7)
		letters, _, _, _, _ := b.m.Browse(nil, "DLQ.q", 0, 0, 1, nil)
		if got := parseDeaths(letters[0].Overlay); !slices.Equal(got, []pastDeath{{"q", forward.ReasonDuplicateID, 0}}) {
			t.Fatalf("its deaths are %+v", got)
		}
		b.do(1, b.move("DLQ.q", "q", false, nil))
		b.wantContents("q", "placed cancelled paid")
	}
}

// An ID from before the upgrade has no hash, so it matches any body.
func TestOldIDMatchesAnyBody(t *testing.T) {
	b := newBrokerAt(t, command.Level10)
	b.queues("q", "r")
	p := b.connect(1, "c")
	p.send("q", used("placed"), used("cancelled"))
	b.finalize()
	p.send("q", used("placed"), used("cancelled"))
	b.wantContents("q", "placed")
	b.wantNoQueue("DLQ.q")
	p.send("r", used("placed"), used("cancelled"))
	b.wantContents("DLQ.r", "cancelled")
}

// With on-duplicate=reject, the sender is told. A relay would then delete its row, and a prepared transaction cannot be
// told any more, so their messages become dead letters.
func TestOtherBodyWhereDuplicatesAreRejected(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.OnDuplicate, command.DuplicateReject))
	b.queues("q")
	p := b.connect(1, "c")
	wantOutcome(t, p.prepare("x", command.Commit{Sends: usedSends("q", "prepared")}), command.TxPrepared, "")
	p.send("q", used("placed"))
	for _, message := range []string{used("cancelled"), fromOutbox(used("placed"))} {
		if got := p.trySend("q", message); got != command.CondPrecondition {
			t.Fatalf("the condition is %q", got)
		}
	}
	p.send("q", fromOutbox(used("relayed")), fromOutbox(used("relayed")))
	p.branch(command.BranchCommit, "x")
	b.wantContents("DLQ.q", "relayed prepared")
}

// The dead letter needs room like any message, and is not remembered until it is stored.
func TestOtherBodyNeedsRoom(t *testing.T) {
	b := newBroker(t)
	b.policy("q", text(command.DeadLetterAddress, "dead"))
	b.policy("dead", number(command.MaxMessages, 1))
	b.queues("q")
	p := b.connect(1, "c")
	p.send("q", used("placed"))
	b.disks(command.CapacityFull, command.CapacityFull)
	if got := p.trySend("q", used("cancelled")); got != command.CondLimit {
		t.Fatalf("the condition is %q", got)
	}
	b.disks(command.CapacityOK, command.CapacityOK)
	p.send("q", used("cancelled"), used("paid"))
	b.wantContents("dead", "cancelled")
	b.wantContents("DLQ.q", "paid")
}

// Other bodies take nothing from an explicit limit, and an import is stored as before.
func TestOtherBodiesEvictNoID(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.DuplicateIDs, 1))
	b.queues("q")
	p := b.connect(1, "c")
	restore := msgcodec.Map{{Key: msgcodec.Symbol(command.RestoreAnnotation), Value: true}}
	imported := string(msgcodec.AppendDeliveryAnnotations(nil, restore)) + used("imported")
	p.send("q", used("placed"), used("a"), used("b"), used("placed"), imported)
	b.wantContents("q", "placed imported")
	b.wantContents("DLQ.q", "a b")
}

// The dead letter has passed no route yet, so its retry takes them, once their targets have room.
func TestRetryOfOtherBodyTakesRoutes(t *testing.T) { testRetryOfOtherBodyTakesRoutes(t) }

func testRetryOfOtherBodyTakesRoutes(t testing.TB) {
	b := newBroker(t)
	b.queues("a", "b", "c")
	b.route(moving("a", "b"), moving("a", "c"))
	b.policy("c", number(command.MaxMessages, 1))
	p := b.connect(1, "c")
	p.send("a", used("placed"))
	b.do(1, &command.QueuePurge{Name: "c"})
	p.send("a", used("cancelled"))
	p.send("c", used("filler"))
	b.do(1, b.move("DLQ.a", "a", false, nil))
	b.wantContents("DLQ.a", "cancelled")
	b.do(1, &command.QueuePurge{Name: "c"})
	b.do(1, b.move("DLQ.a", "a", false, nil))
	for queue, want := range map[string]string{"a": "", "b": "placed cancelled", "c": "cancelled", "DLQ.a": ""} {
		b.wantContents(queue, want)
	}
}

// A topic has one dead letter, whose retry reaches each subscription. No other message can be moved to a whole topic.
func TestRetryOfOtherBodyIsPublished(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "c")
	p.listenTo(1, "t", command.Subscription{})
	p.send("t", used("a"), used("b"))
	b.wantLetters("a")
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndClosed})
	b.do(1, b.move("DLQ.t", "t", false, nil))
	b.wantRefusal("no subscription would keep")

	p = b.connect(1, "d")
	p.listenTo(1, "t", command.Subscription{})
	p.listenTo(2, "t", command.Subscription{Name: "s", Durable: true})
	p.listenTo(3, "#", command.Subscription{})
	b.do(1, b.move("DLQ.t", "t", false, nil))
	b.wantLetters("bbb")
	b.wantContents("DLQ.t", "")

	p.send("DLQ.t", used("c"))
	b.do(1, b.move("DLQ.t", "t", false, nil))
	b.wantRefusal("there is no queue")
}

func TestOtherBodyBesideAReturningMessageIsOneDeadLetter(t *testing.T) {
	p := newBroker(t).connect(1, "p")
	p.receiver(1, "q", 0)
	p.send("q", used("placed"))
	back := p.passingOn(1)
	back.Sends = usedSends("q", "retried", "cancelled")
	wantOutcome(t, p.commit(back), command.TxCommitted, "")
	p.wantDepth("DLQ.q", 1, 0)
	p.send("q", used("cancelled"))
	p.wantDepth("DLQ.q", 1, 0)
}
