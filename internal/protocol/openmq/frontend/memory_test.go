package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestCompressedMessagesTakeTurns(t *testing.T) {
	b := newBroker(t)
	b.LimitMemory()
	var sends []func()
	for _, id := range []string{"one", "two", "three"} {
		p := connect(t, b)
		packet := textPacket("q", id, p.producer("q", queue), 0)
		packet.Type = openmq.BytesMessage
		packet.Flags |= openmq.FlagCompressed
		packet.Body = gatewaytest.Deflated(t)
		sends = append(sends, func() { p.tell(packet) })
	}
	b.ExpandInTurns(sends...)
	b.Depth("q", 3)
}
