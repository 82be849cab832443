package kv

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/bubble"
)

type discardingFS struct{ fsys.FS }

func (discardingFS) Remove(string) error { time.Sleep(10 * time.Millisecond); return nil }

func TestTableDeletionsArePaced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := pacedRemoveFS{discardingFS{}, new(atomic.Bool)}
		for _, c := range []struct {
			name    string
			closing bool
			ms      int64
		}{{"1.sst", false, 50}, {"marker", false, 10}, {"1.sst", true, 10}} {
			// Pebble removes markers under its manifest lock, so they get no pause
			f.closing.Store(c.closing)
			began := time.Now()
			if err := f.Remove(c.name); err != nil || time.Since(began).Milliseconds() != c.ms {
				t.Errorf("%+v: %v, %v", c, time.Since(began), err)
			}
		}
	})
}
