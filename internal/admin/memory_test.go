package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/testing/bubble"
)

func TestRequestsWaitTheirTurnForMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var a api
		a.Budget = budget.New(budget.Limits{Output: budget.Grain})
		release, err := a.reserve(t.Context(), budget.Output, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		impatient, cancel := context.WithCancel(t.Context())
		results := make(chan error, 2)
		for _, ctx := range []context.Context{impatient, t.Context()} {
			go func() {
				_, err := a.reserve(ctx, budget.Output, 1<<20)
				results <- err
			}()
			synctest.Wait()
		}
		cancel()
		if err := <-results; !errors.Is(err, errNoMemory) {
			t.Errorf("the request that gave up got %v", err)
		}
		release()
		if err := <-results; err != nil {
			t.Error(err)
		}
	})
}

func TestLargeMessageIsWrittenAsTheSameJSON(t *testing.T) {
	m := adminapi.Message{Position: 7, Held: true, Overlay: []byte{1}, Encoded: bytes.Repeat([]byte("large"), 20_000)}
	var got, want bytes.Buffer
	err := errors.Join(writeLine(&got, &m), json.NewEncoder(&want).Encode(&m))
	if err != nil || got.String() != want.String() {
		t.Errorf("got %.100s, want %.100s: %v", &got, &want, err)
	}
}
