package node

import (
	"context"
	"log/slog"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const (
	// freeAfter is how long an address must have had room to count as free. With slow consumers, it would otherwise be
	// logged as full and as free every few seconds.
	freeAfter = 30 * time.Second
	// fullEventsPerPoll limits the events of one poll. The others follow in later polls.
	fullEventsPerPoll = 10
)

// fullLog has the addresses that were logged as full, and when each was last seen full.
type fullLog map[string]time.Time

// watchFull lets the leader log the addresses that have become full or free.
func (n *Node) watchFull(ctx context.Context, logged fullLog) {
	if !n.leads() {
		clear(logged)
		return
	}
	full, err := admin.Ask(ctx, n.replica.ReadStale, func(v *state.View) []string {
		return v.FullAddresses(n.replica.ClusterTime(time.Now()).UnixMilli())
	})
	if err == nil {
		logged.report(n.opts.Logger, full, time.Now())
	}
}

// report logs how the addresses that are full now differ from those in l, and updates l.
func (l fullLog) report(log *slog.Logger, full []string, now time.Time) {
	left := fullEventsPerPoll
	for _, name := range full {
		if _, known := l[name]; known {
			l[name] = now
		} else if left > 0 {
			log.Warn("a queue or topic is full, so its senders wait or are refused", "event", "queue.full", "queue", name)
			l[name] = now
			left--
		}
	}
	for name, seen := range l {
		if left > 0 && now.Sub(seen) >= freeAfter {
			log.Info("a queue or topic is no longer reported as full", "event", "queue.free", "queue", name)
			delete(l, name)
			left--
		}
	}
}
