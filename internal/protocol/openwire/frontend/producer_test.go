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
	c.Wait(closeWait + pollTime)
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

func TestResendOfAClosedSessionIsReportedAsUnknown(t *testing.T) {
	c := newRig(t).dial()
	id := openwire.SessionID{Connection: c.info.ID, Value: 2}
	m := c.message(queue("q"), "m")
	m.Producer.Session = id.Value
	c.post(&openwire.SessionInfo{ID: id})
	c.must(m)
	c.post(&openwire.RemoveInfo{Object: id})
	c.reconnect(c.token())
	c.call(m, "unknown whether the message was stored")
	c.Depth("q", 1)
}

func TestQualifiedNameReachesItsQueue(t *testing.T) {
	c := newRig(t).dial()
	c.must(c.message(queue("q::q"), "m"))
	c.Depth("q", 1)
}

func (r *rig) holdAt(name string, limit uint64) {
	r.policy(name, command.PolicyValue{Setting: command.MaxMessages, Number: limit},
		command.PolicyValue{Setting: command.WhenFull, Number: command.FullHold})
}

func TestWindowOfALargeQueueDoesNotOverfillASmallOne(t *testing.T) {
	c := newRig(t).dial()
	c.holdAt("small", 5)
	c.holdAt("large", 100_000)
	c.must(c.message(queue("small"), "m"))
	c.must(c.message(queue("large"), "m"))
	var burst []openwire.Command
	for range 100 {
		burst = append(burst, c.message(queue("small"), "m"), c.message(queue("large"), "m"))
	}
	c.post(burst...)
	c.Wait(time.Second)
	c.Depth("small", 5)
	c.holdAt("small", 9)
	c.Wait(time.Second)
	c.Depth("small", 9)
}

func TestPipelinedCommitsStopAtAFullQueue(t *testing.T) {
	c := newRig(t).dial()
	c.holdAt("q", 5)
	c.must(c.message(queue("q"), "m"))
	var burst []openwire.Command
	for range 100 {
		burst = append(burst, c.begin(), c.message(queue("q"), "m"), c.commit())
	}
	c.post(burst...)
	c.Wait(time.Second)
	c.Depth("q", 5)
}

func TestStatisticsRequestIsRefusedUnlessItsQueueExists(t *testing.T) {
	const refused = "statistics plugin"
	for _, name := range []string{"ActiveMQ.Statistics.Destination.q", "activemq.statistics.broker"} {
		c := newRig(t).dial()
		producer := &openwire.ProducerInfo{ID: c.message(queue(name), "").Producer, Destination: queue(name)}
		c.call(c.message(queue(name), "ask"), refused)
		c.call(c.message(topic(name), "ask"), refused)
		c.call(producer, refused)
		c.must(c.consumer(queue(name), 10)) // a responder of the user's own
		c.must(producer)
		c.must(c.message(queue(name), "ask"))
		c.expect("ask")
	}
}

func TestStatisticsRequestIsRefusedInATransaction(t *testing.T) {
	c := newRig(t).dial()
	c.post(c.begin())
	c.call(c.message(queue("ActiveMQ.Statistics.Broker"), "ask"), "statistics plugin")
}
