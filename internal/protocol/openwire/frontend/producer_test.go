package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

func TestCloseThrowsIfSendsStayHeldBack(t *testing.T) {
	c := newRig(t).dial()
	c.must(c.message(queue("q"), "a"))
	c.SetCapacity(command.CapacityLow)
	c.Wait(time.Second)
	c.post(c.message(queue("q"), "b"), c.message(queue("q"), "c"))
	closing := c.call(&openwire.RemoveInfo{Object: c.info.ID}, noAnswer)
	c.Wait(goodbyeWait + pollTime)
	c.answered(closing, "2 messages were not stored")
	c.SetCapacity(command.CapacityOK)
	c.Wait(time.Second)
	c.Depth("q", 1)
}

func TestRefusedCompositeSendTellsOfItsStoredCopies(t *testing.T) {
	c := newRig(t).dial()
	c.policy("full", command.PolicyValue{Setting: command.MaxMessages, Number: 1})
	c.must(c.message(queue("full"), "m"))
	c.call(c.message(queue("a,full,b"), "m"), "2 other parts")
	c.Depth("a", 1)
	c.Depth("b", 1)
}
