package admin

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
)

// stallMonitor has only a stall time.
type stallMonitor struct{ Monitor }

func (stallMonitor) StallTime() time.Duration { return time.Minute }

func TestAttentionNamesOnlyWhatTheCallerMayView(t *testing.T) {
	b := newBroker(t, command.Level, command.Grant{Pattern: "team.#", Perms: command.PermView})
	b.api = Handler(Config{Node: brokerNode{broker: b}, Monitor: stallMonitor{}})
	b.must(&command.PolicyPut{Pattern: "#", Values: []command.PolicyValue{{Setting: command.MaxMessages, Number: 1}}})
	b.must(&command.QueueCreate{Name: "team.in"}, &command.QueueCreate{Name: "secret"})
	b.must(&command.RoutePut{Route: command.Route{Name: "tap", From: "team.in", To: "secret", Copy: true}})
	b.must(&command.Publish{Address: "team.in", Message: message.AppendAMQPValue(nil, "m")})
	if full := b.Machine.FullAddresses(b.Now); len(full) != 2 {
		t.Fatalf("%q are full, want both queues", full)
	}
	for _, path := range []string{"/api/v1/attention", "/api/v1/queues/team.in/problems"} {
		status, answer := b.request(http.MethodGet, path, nil)
		if status != http.StatusOK || !strings.Contains(answer, "team.in") || strings.Contains(answer, "secret") {
			t.Errorf("%s answers %d: %s", path, status, answer)
		}
	}
}
