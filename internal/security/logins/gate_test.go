package logins

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/bubble"
)

func TestHangingSourceHoldsFewLoginsForALimitedTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		g, began, results := newGate(), time.Now(), make(chan error, 1000)
		for range cap(results) {
			go func() {
				results <- g.pass(t.Context(), func(ctx context.Context) error {
					calls.Add(1)
					<-ctx.Done()
					return auth.ErrLater
				})
			}()
		}
		time.Sleep(busyWait) // in virtual time
		synctest.Wait()
		if calls.Load() != maxCalls || len(results) != cap(results)-maxAdmitted {
			t.Errorf("%d calls, and %d logins were turned away", calls.Load(), len(results))
		}
		for range cap(results) {
			if err := <-results; !errors.Is(err, auth.ErrLater) || time.Since(began) > sourceTimeout {
				t.Fatalf("%v after %v", err, time.Since(began))
			}
		}
	})
}
