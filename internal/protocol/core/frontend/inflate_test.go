package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestCompressedMessagesTakeTurns(t *testing.T) {
	t.Parallel()
	header := core.Header{Address: "q", Kind: core.BodyBytes}
	header.Properties = header.Properties.Add("_AMQ_LARGE_COMPRESSED", true)
	body := gatewaytest.Deflated(t)
	for name, packets := range map[string][]core.Packet{
		"in one packet": {&core.Send{Message: core.Message{Header: header, Body: body}}},
		"in chunks": {
			&core.SendLarge{Header: header}, &core.SendChunk{Chunk: body[:9], More: true}, &core.SendChunk{Chunk: body[9:]},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.LimitMemory()
			var sends []func()
			var last *channel
			for range 3 {
				s := r.session(core.Newest, autoAck)
				r.ok(s.send("q", "opens the producer", true))
				sends = append(sends, func() { r.ok(s.tell(packets...)) })
				last = s
			}
			r.ExpandInTurns(sends...)
			r.Depth("q", 6)
			r.ok(last.send("q", "it goes on", true))
		})
	}
}
