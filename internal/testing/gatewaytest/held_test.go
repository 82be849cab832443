package gatewaytest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestConsumerGetsNoMoreWhileItsMessagesFillTheMemory(t *testing.T) {
	testkit.Slow(t)
	const stored, size, memory = 1600, 30_000, 16 << 20
	n := newXANode(t)
	d := n.direct()
	n.operate(&command.QueueCreate{Name: "in"})
	n.operate(&command.QueuePause{Name: "in", Paused: true})
	d.consume(0)
	head := message.AppendApplicationProperties(nil, message.Map{{Key: "token", Value: strings.Repeat("x", size)}})
	publish := &command.Publish{Address: "in", Message: message.AppendData(head, nil)}
	n.deliver(n.log.Apply(slices.Repeat([]command.Command{publish}, stored)...))
	n.deliver(n.log.Report(command.CapacityOK, memory))
	n.operate(&command.QueuePause{Name: "in"})
	for taken := 0; taken < stored; {
		n.wait(3 * time.Second)
		held := d.received
		if len(held) == 0 || len(held)*size > memory+8<<20 { // credit for 8 MiB may be on its way
			t.Fatalf("after %d messages, the consumer holds %d", taken, len(held))
		}
		taken += len(held)
		d.received = nil
		_ = d.consumer.Settle(held, command.Disposition{Outcome: command.Accepted}, true)
	}
}
