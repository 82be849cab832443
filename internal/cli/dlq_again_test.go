package cli

import (
	"net/http"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestRepeatedRetryLeavesWhatHasFailedAgain(t *testing.T) {
	p := startPayouts(t, "payouts", "queue create payouts")
	for _, priority := range []uint8{0, 4, 9} {
		p.send("payouts", &oncemq.Message{Value: "{}", Priority: priority, HasPriority: true})
		p.reject()
	}
	p.send("payouts", oncemq.NewText("shows that the last rejection has been applied"))
	testkit.Must(t, p.receive().Accept(t.Context()))
	api, letters := adminapi.Client{Addr: p.admin}, adminapi.Path("queues", "DLQ.payouts")
	var shown adminapi.DeadLetters
	testkit.Must(t, api.Call(t.Context(), http.MethodGet, letters+"/dead-letters", nil, &shown))

	for _, want := range []uint64{3, 0} {
		var done adminapi.Retried
		retry := adminapi.Retry{Limit: 100, End: shown.End}
		testkit.Must(t, api.Call(t.Context(), http.MethodPost, letters+"/retry", retry, &done))
		if done.Messages != want {
			t.Fatalf("%d messages were moved back, want %d", done.Messages, want)
		}
		for range want {
			p.reject()
		}
		p.send("payouts", oncemq.NewText("follows the rejections"))
		testkit.Must(t, p.receive().Accept(t.Context()))
	}
	wantText(t, "a new retry", p.run(exitOK, "dlq retry DLQ.payouts"), "3 messages were moved back")
}

func TestMoveToATopicAsksForASubscription(t *testing.T) {
	p := startPayouts(t, "idle", "queue create payouts", "topic create news", "msg send payouts text")
	wantText(t, "the move", p.run(exitFailed, "msg move payouts news"), "is a topic")
}
