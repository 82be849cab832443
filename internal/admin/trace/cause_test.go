package trace_test

import (
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/client/received"
)

// relay sends a message that a handler has stored for the message with that ID from that queue.
func (b *broker) relay(id, to, cause, from string) {
	annotations := map[string]any{received.CauseAnnotation: received.Cause(cause, from)}
	b.commitSends(nil, b.message(to, &oncemq.Message{ID: id, DuplicateID: "of " + id, Annotations: annotations}))
}

func TestChainFollowsOutboxesBothWays(t *testing.T) {
	b := newBroker(t, "#")
	b.commit(nil, "run@runs", "other@runs", "run@audits")
	b.relay("a", "payouts", "run", "runs") // the relay can be faster than the acknowledgement
	b.want("a", "run in runs waiting", ". a in payouts waiting")
	b.commit(b.take(2, "runs"))
	b.relay("b", "payouts", "run", "runs")
	b.relay("unrelated", "payouts", "other", "runs")
	b.commit(b.take(1, "payouts"), "entry@ledger")
	b.commit(b.take(1, "payouts"))
	b.relay("mail", "mails", "of b", "payouts")
	chain := b.want("run", "run in audits waiting", "run in runs consumed", ". a in payouts consumed",
		". . entry in ledger waiting", ". b in payouts consumed", ". . mail in mails waiting")
	if via := chain.Steps[2].Via; via != trace.ViaOutbox {
		t.Errorf("the payout came via %q", via)
	}
	b.want("mail", "run in runs consumed", ". b in payouts consumed", ". . mail in mails waiting")
	b.want("entry", "run in runs consumed", ". a in payouts consumed", ". . entry in ledger waiting")
	wantNote(t, b.want("mail&in=mails", "mail in mails waiting").Steps[0], "a handler of payouts sent it")
}

func TestCauseCanHaveAnyKindOfID(t *testing.T) {
	for text, id := range map[string]any{
		"ulong:7": uint64(7), "binary:01ff": []byte{1, 255}, "uuid:ab000000000000000000000000000000": oncemq.UUID{0xab},
	} {
		b := newBroker(t, "#")
		b.commitSends(nil, b.message("runs", &oncemq.Message{ID: id}))
		b.relay("a", "payouts", text, "runs")
		if steps := b.request("a").Chain.Steps; len(steps) != 2 || steps[1].Via != trace.ViaOutbox {
			t.Errorf("the chain from %s is %+v", text, steps)
		}
	}
}

func TestCauseIsTheStayInItsSubscription(t *testing.T) {
	b := newBroker(t, "#")
	var links []uint32
	for _, name := range []string{"audit", "billing", "shipping"} {
		links = append(links, b.subscribeAs("paid", name))
	}
	b.commit(nil, "event@paid")
	for _, link := range links {
		b.commit(b.takeFrom(1, link))
	}
	b.relay("invoice", "invoices", "event", "paid::billing")
	got := b.want("invoice", "event in paid consumed", ". invoice in invoices waiting").Steps[0]
	if got.Subscriptions[0] != "billing" {
		t.Errorf("the cause is in %v", got.Subscriptions)
	}
}
