package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestHeldBackSendsStayWithinTheirShare(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.LimitMemory()
	r.QueueWithinTheShare(func(consumes bool) (*gatewaytest.Wire, func(int)) {
		c := r.dial()
		if consumes {
			c.must(c.consumer(queue("other"), 1))
		}
		return c.wire, func(size int) { c.post(c.message(queue("full"), strings.Repeat("x", size))) }
	})
}

func TestCompressedMessageThatCannotWaitIsInflatedOnlyWithCredit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.LimitMemory()
	r.SetCapacity(command.CapacityLow)
	for range 3 {
		c := r.dial()
		m := c.message(queue("q"), "")
		m.Kind, m.Content, m.Compressed = openwire.BodyObject, gatewaytest.Deflated(t), true
		c.post(m)
	}
	r.Wait(15 * time.Second)
	equal(t, r.MemoryUsed(), 0)
	r.SetCapacity(command.CapacityOK)
	r.Wait(time.Second)
	r.Depth("q", 3)
}
