package oncemq

import (
	"errors"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestHandshakesWithOneNodeTakeTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := handshakeCounts{running: map[string]int{}}
		for range maxHandshakes {
			testkit.Must(t, h.begin(t.Context(), "frozen", time.Second))
		}
		if err := h.begin(t.Context(), "frozen", time.Second); !errors.Is(err, errHandshakesBusy) {
			t.Errorf("one more handshake got %v", err)
		}
		testkit.Must(t, h.begin(t.Context(), "healthy", time.Second))
		time.AfterFunc(time.Millisecond, func() { h.end("frozen") })
		testkit.Must(t, h.begin(t.Context(), "frozen", time.Second))
	})
}
