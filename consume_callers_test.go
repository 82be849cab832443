package oncemq

import (
	"errors"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/client"
)

func TestOtherStalledCallersProlongNoRejections(t *testing.T) {
	last := time.Now().Add(-retryEvery)
	failed := failedReplies{first: last.Add(-stalledAfter), last: last}
	s := stalledCallers{full: map[string]failedReplies{"temp-queue:1": failed, "a": failed, "b": failed}}
	if s.has("temp-queue:1") || !s.has("a") {
		t.Error("only the temporary address is due for another attempt")
	}
}

func TestFullAddressIsFoundByItsFieldOrByAnOlderText(t *testing.T) {
	for _, err := range []error{
		&TxError{Err: &client.FullError{Address: "replies", Err: errors.New("other words")}},
		errors.New(`the queue "replies" is full: it has 1 messages`),
	} {
		if !saysFull(err, "queue://replies") || saysFull(err, "orders") {
			t.Errorf("%v must name replies only", err)
		}
	}
}
