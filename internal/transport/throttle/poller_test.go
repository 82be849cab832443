package throttle

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestPollsAreFrequentOnlyWhileSomethingChanges(t *testing.T) {
	changed := make(chan struct{})
	close(changed)
	for name, c := range map[string]struct {
		change chan struct{}
		busy   bool
		want   int
	}{
		"idle":     {want: 2},
		"changing": {change: changed, want: 10},
		"busy":     {busy: true, want: 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2100*time.Millisecond)
			defer cancel()
			polls := 0
			for p := NewPoller(func() <-chan struct{} { return c.change }); p.Wait(ctx, c.busy, nil); {
				polls++
			}
			if polls != c.want {
				t.Errorf("%s: %d polls in two seconds, want %d", name, polls, c.want)
			}
		})
	}
}
