package demo

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/bubble"
)

// shrinking simulates a queue of ten messages that loses one a minute, until floor are left.
func shrinking(floor int) func(context.Context, string) (adminapi.Queue, bool, error) {
	began := time.Now()
	return func(context.Context, string) (q adminapi.Queue, exists bool, err error) {
		q.Depth = uint64(max(floor, 10-int(time.Since(began)/time.Minute)))
		return q, true, nil
	}
}

func TestSlowDrainIsNoFailure(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		if err := awaitEmpty(t.Context(), "orders", shrinking(0)); err != nil {
			t.Error(err)
		}
	})
}

func TestStuckDrainFails(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		began := time.Now()
		err := awaitEmpty(t.Context(), "orders", shrinking(7))
		if err == nil || !strings.Contains(err.Error(), "7 messages left") {
			t.Errorf("got %v, want an error that names the 7 messages", err)
		}
		if took, want := time.Since(began), 3*time.Minute+drainTimeout; took != want {
			t.Errorf("gave up after %v, want %v", took, want)
		}
	})
}
