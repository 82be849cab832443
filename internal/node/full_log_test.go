package node

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestFullAddressesDoNotFloodTheLog(t *testing.T) {
	var text strings.Builder
	log := slog.New(slog.NewTextHandler(&text, nil))
	logged, now := fullLog{}, time.Unix(0, 0)
	poll := func(full ...string) {
		now = now.Add(watchEvery)
		logged.report(log, full, now)
	}
	want := func(full, free int) {
		t.Helper()
		if strings.Count(text.String(), "queue.full") != full || strings.Count(text.String(), "queue.free") != free {
			t.Fatalf("want %d full and %d free:\n%s", full, free, &text)
		}
	}
	for range 100 {
		poll()
		poll("flaps")
	}
	want(1, 0)
	for range freeAfter / watchEvery {
		poll()
	}
	want(1, 1)

	var many []string
	for i := range fullEventsPerPoll + 1 {
		many = append(many, fmt.Sprint(i))
	}
	poll(many...)
	want(1+fullEventsPerPoll, 1)
	poll(many...)
	want(1+len(many), 1)
}
