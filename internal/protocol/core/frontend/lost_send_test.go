package frontend

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/core"
)

func TestLostSendIsLoggedWithItsReason(t *testing.T) {
	for address, reason := range map[string]string{
		"$orders":             "are reserved",
		"orders::audit":       "there is no queue",
		"activemq.management": "admin API",
		"orders.*":            "orders.*",
	} {
		for _, closes := range []bool{false, true} {
			r := startRig(t)
			s := r.session(core.Newest, autoAck)
			s.post(&core.Send{Message: textMessage(address, "lost")})
			if closes {
				s.post(&core.Close{})
			}
			r.ok(s.tell())
			if logged := s.c.wire.Logged(); len(logged) != 1 || !strings.Contains(logged[0], reason) {
				t.Errorf("%s, closing at once: %v: logged %q, want %q", address, closes, logged, reason)
			}
		}
	}
}
