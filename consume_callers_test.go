package oncemq

import (
	"testing"
	"time"
)

func TestOtherStalledCallersProlongNoRejections(t *testing.T) {
	last := time.Now().Add(-retryEvery)
	failed := failedReplies{first: last.Add(-stalledAfter), last: last}
	s := stalledCallers{full: map[string]failedReplies{"temp-queue:1": failed, "a": failed, "b": failed}}
	if s.has("temp-queue:1") || !s.has("a") {
		t.Error("only the temporary address is due for another attempt")
	}
}
