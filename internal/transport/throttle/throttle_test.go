package throttle

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
)

func TestBytesPassAtTheRateInPiecesOfAnySize(t *testing.T) {
	for _, piece := range []int{1 << 10, 4 << 20} {
		bubble.Test(t, func(t *testing.T) {
			l := New(1 << 20)
			time.Sleep(time.Hour) // idle time earns no more than Burst
			began := time.Now()
			for range 8 << 20 / piece {
				if err := l.Wait(t.Context(), piece); err != nil {
					t.Fatal(err)
				}
			}
			if took, want := time.Since(began), 8*time.Second-Burst; (took - want).Abs() > time.Millisecond {
				t.Errorf("8 MiB in pieces of %d bytes took %v, want %v", piece, took, want)
			}
		})
	}
}

func TestWaitEndsWithItsContext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := New(0).Wait(ctx, 1<<30); err != nil {
			t.Errorf("without a limit: %v", err)
		}
		if err := New(1).Wait(ctx, 100); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("100 bytes at 1 a second: %v", err)
		}
	})
}
