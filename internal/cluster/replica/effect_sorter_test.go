package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// callLog is an EagerMailbox that notes each call's connection, and its number of effects.
type callLog struct {
	Mailbox
	calls []string
}

func (l *callLog) Deliver(local uint64, effects []command.Effect) {
	l.calls = append(l.calls, fmt.Sprint(local, ":", len(effects)))
}

func (l *callLog) DeliverLast(local uint64, effects []command.Effect) interface{ Finish() } {
	l.calls = append(l.calls, fmt.Sprint("eager ", local, ":", len(effects)))
	return nil
}

func TestApplyRunsAConnectionOnlyAfterASmallGroup(t *testing.T) {
	var s effectSorter
	for _, group := range []struct {
		rounds int
		want   string
	}{{1, "7:3, eager 8:1"}, {maxEagerEffects, "7:192, 8:64"}, {2, "7:6, eager 8:2"}} {
		for range group.rounds {
			for _, local := range []uint64{7, 7, 8, 7} {
				s.add(&command.Effect{Local: local})
			}
		}
		log := &callLog{}
		s.deliver(log)
		if got := strings.Join(log.calls, ", "); got != group.want {
			t.Errorf("%d rounds: %s, want %s", group.rounds, got, group.want)
		}
	}
}
