package cli

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Such a dead letter may be a repeat, so neither the command nor the console's request retries it unasked.
func TestUsedIDIsRetriedOnlyByItsReason(t *testing.T) {
	o := operator{t, startNode(t, filepath.Join(t.TempDir(), "n1")).admin}
	retry := func(queue string, reason *string) (done adminapi.Retried) {
		testkit.Must(t, adminapi.Call(t.Context(), o.admin, http.MethodPost, adminapi.Path("queues", queue, "retry"),
			adminapi.Retry{Reason: reason, Limit: 10}, &done))
		return done
	}
	for _, line := range []string{"queue create orders", "topic create paid", "sub create paid a", "sub create paid b"} {
		o.run(exitOK, line)
	}
	for address, kind := range map[string]string{"orders": "queue", "paid": "topic"} {
		dead := "DLQ." + address
		o.run(exitOK, "msg send "+address+" placed --duplicate-id 7")
		wantText(t, "send", o.run(exitOK, "msg send "+address+" cancelled --duplicate-id 7"), "is a dead letter")
		wantText(t, "send", o.run(exitOK, "msg send "+address+" cancelled --duplicate-id 7"), "is a duplicate")
		wantText(t, "show", o.run(exitOK, "queue dedup show "+address), "1 duplicate ids of as many as fit", "s back")
		wantText(t, "list", o.run(exitOK, kind+" ls -o json"), `"duplicate_ids":1`)
		wantText(t, "explain", o.run(exitOK, "dlq explain "+dead), "duplicate-id", "already used")

		wantText(t, "retry", o.run(exitOK, "dlq retry "+dead+" --from "+address),
			"0 messages were moved back", "work twice", "--reason duplicate-id")
		if done := retry(dead, nil); done.Messages != 0 {
			t.Fatalf("a request without a reason has retried %+v", done)
		}
		wantText(t, "retry", o.run(exitOK, "dlq retry "+dead+" --reason duplicate-id"),
			"1 messages were moved back", "work twice")
		o.run(exitOK, "msg send "+address+" refunded --duplicate-id 7")
		if done := retry(dead, new("duplicate-id")); done.Messages != 1 {
			t.Fatalf("a request with the reason has retried %+v", done)
		}
		o.wantCount(dead, "0")
		wantText(t, "list", o.run(exitOK, kind+" info -o json "+address), `"depth":3`)
	}
}
