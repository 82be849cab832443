package metrics

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

func collectBridge(s series, b *state.BridgeInfo) {
	for one := range command.BridgeRemoved {
		is := 0.0
		if one == b.State {
			is = 1
		}
		s.put("bridge_state", "1 for the state that a bridge is in, and 0 for the others.", is,
			"bridge", b.Name, "state", one.String())
	}
	s.put("bridge_messages_moved_total", "Messages that have crossed a bridge.", float64(b.Moved), "bridge", b.Name)
	if b.From.Local() {
		s.put("bridge_messages_waiting", "Messages at a bridge's source, if that is in this cluster.",
			float64(b.Waiting), "bridge", b.Name)
		s.put("bridge_oldest_message_age_seconds", "Age of the oldest of those messages.", float64(b.Oldest),
			"bridge", b.Name)
	}
}
