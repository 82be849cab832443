package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func bytesTo(address string, size int) *core.Send {
	return &core.Send{Message: core.Message{
		Header: core.Header{Address: address, Kind: core.BodyBytes}, Body: make([]byte, size),
	}}
}

func TestHeldBackSendsStayWithinTheirShare(t *testing.T) {
	r := newRig(t)
	r.LimitMemory()
	r.QueueWithinTheShare(func(consumes bool) (*gatewaytest.Wire, func(int)) {
		var s *channel
		if consumes {
			s = r.consumer(core.Newest, autoAck, "other")
		} else {
			s = r.session(core.Newest, autoAck)
		}
		return s.c.wire, func(size int) { r.ok(s.tell(bytesTo("full", size))) }
	})
}

func TestHeldBackSendThatKeepsOthersFromMemoryTimesOutEarly(t *testing.T) {
	r := newRig(t)
	r.LimitMemory()
	r.Operate(&command.QueueCreate{Name: "q"})
	first, second := r.session(core.Newest, autoAck), r.session(core.Newest, autoAck)
	r.SetCapacity(command.CapacityLow)
	p := bytesTo("q", 600<<10)
	p.SendOptions = core.SendOptions{WantsReply: true, Correlation: -2}
	r.ok(first.tell(p))
	r.ok(second.tell(p))
	r.Wait(callTimeout - 5*time.Second)
	_, err := reply[*core.OK](first)
	r.fails(err, core.CodeAddressFull)
	r.SetCapacity(command.CapacityOK)
	r.Wait(time.Second)
	_, err = reply[*core.OK](second)
	r.ok(err)
	r.Depth("q", 1)
}
