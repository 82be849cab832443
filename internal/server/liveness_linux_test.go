package server

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestHeartbeatThatArrivesDuringAStallOfTheNodeCounts(t *testing.T) {
	t.Parallel()
	for _, transport := range transports {
		n := startLogged(t, func(c *Config) { c.HostTimeout = never })
		client := n.stomp(transport, "heart-beat:600000,0")
		var stalled *conn
		n.until("the connection", func() bool {
			for c := range n.s.all {
				stalled = c
			}
			return stalled != nil
		})
		// This turn lasts an hour, and the timer gets the next one before the reader does.
		stalled.turns.own(func(now time.Time) {
			stalled.turns.tick(now)
			client.write("\n")
			testkit.Await(t, "the heart-beat", func() bool {
				return readTCPState(stalled.socket).received > stalled.watched.received
			})
			stalled.turns.tick(now.Add(time.Hour))
		})
		client.send("SEND", "", "destination:q", "receipt:1")
		client.expect("RECEIPT")
	}
}
