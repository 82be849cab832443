package host

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/security/auth"
)

func TestPasswordIsSentInClearOnlyWhereAllowed(t *testing.T) {
	mixed := []string{"localhost:5672", "mq.example:5672"}
	for name, tc := range map[string]struct {
		bridge command.Bridge
		want   bool
	}{
		"another machine": {command.Bridge{To: command.BridgeEnd{Hosts: mixed}}, false},
		"this machine":    {command.Bridge{To: command.BridgeEnd{Hosts: mixed[:1]}}, true},
		"TLS":             {command.Bridge{From: command.BridgeEnd{Hosts: mixed, TLS: true}}, true},
		"allowed":         {command.Bridge{To: command.BridgeEnd{Hosts: mixed}, AllowCleartext: true}, true},
	} {
		tc.bridge.User = "link"
		isPlain := func(m engine.SASLMechanism) bool { return m.Name() == auth.Plain }
		if got := slices.ContainsFunc(mechanisms(&tc.bridge, "password", nil), isPlain); got != tc.want {
			t.Errorf("%s: PLAIN is used: %v", name, got)
		}
	}
}
