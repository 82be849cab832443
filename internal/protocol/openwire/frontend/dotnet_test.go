package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// These tests play the clients for .NET and C++ with a "failover:" URL. Their greeting names no host.
const noHost = ""

func (r *rig) dialDotNet() *peer {
	r.t.Helper()
	c := r.newPeer()
	c.codec.Version = openwire.Version10
	c.greet(noHost)
	c.logIn()
	return c
}

// shownID returns the message ID that an application in .NET or C++ sees.
func shownID(m *openwire.Message) string {
	id := m.ID
	id.Text = ""
	return string(id.Append(nil))
}

// suppress rejects a message as those clients do if they have seen its ID.
func (c *peer) suppress(m *openwire.Message) {
	c.t.Helper()
	poison := c.ack(openwire.AckPoison, m)
	poison.PoisonCause = &openwire.Exception{
		Class: openwire.ClassJMS, Text: "Suppressing duplicate delivery on connection, consumer ID:client-1:1:1",
	}
	c.must(poison)
}

func TestClientWithoutAHostKeepsItsOwnAddresses(t *testing.T) {
	c := newRig(t).dialDotNet()
	c.Wait(2 * pollTime)
	c.reconnect(noHost)
	c.post()
	equal(t, c.brokers, "")
}

func TestJavaClientGetsAddressesEvenIfItNamesNoHost(t *testing.T) {
	c := newRig(t).newPeer()
	c.next = c.protocol.Handshake(t.Context(), fakeLogin{})
	c.step(&openwire.WireFormatInfo{Version: openwire.MaxVersion, ProviderName: "ActiveMQ"})
	c.wire = c.Connect(c.info.User)
	c.logIn()
	_, ok := parseToken(c.token())
	equal(t, ok, true)
}

func TestDotNetClientSeesTheSendersMessageID(t *testing.T) {
	r := newRig(t)
	sender, crashed, c := r.dial(), r.dial(), r.dialDotNet()
	first := sender.must(sender.message(queue("q"), "a")).(*openwire.Message)
	crashed.must(crashed.consumer(queue("q"), 1))
	crashed.expect("a")
	crashed.must(&openwire.RemoveInfo{Object: crashed.consumerID(), LastDelivered: openwire.LastDeliveredUnknown})
	c.must(c.consumer(queue("q"), 1))
	got := c.expect("a*")
	equal(t, shownID(got[0]), shownID(first))
	c.must(c.ack(openwire.AckConsumed, got...))

	c.reconnect(noHost)
	c.must(c.consumer(queue("q"), 1))
	second := sender.must(sender.message(queue("q"), "b")).(*openwire.Message)
	equal(t, shownID(c.expect("b")[0]), shownID(second))
}

func TestDotNetClientGetsNoIDTwiceInAFailover(t *testing.T) {
	c := newRig(t).dialDotNet()
	c.fill("q", "a")
	consumer := c.must(c.consumer(queue("q"), 1))
	sent := shownID(c.expect("a")[0])
	seen := map[string]bool{sent: true}
	for _, want := range []string{"a*", "a**"} {
		c.reconnect(noHost)
		c.post(consumer)
		m := c.expect(want)[0]
		equal(t, seen[shownID(m)], false)
		equal(t, m.ID.Text, sent)
		seen[shownID(m)] = true
	}
}

func TestMessageThatTheClientSuppressesComesAgainWithANewID(t *testing.T) {
	for _, prefetch := range []int32{0, 1} {
		c := newRig(t).dialDotNet()
		c.fill("q", "a")
		c.must(c.consumer(queue("q"), prefetch))
		c.post(&openwire.MessagePull{Consumer: c.consumerID()})
		first := c.expect("a")[0]
		c.suppress(first)
		second := c.expect("a*")[0]
		equal(t, shownID(second) == shownID(first), false)
		c.suppress(second) // a new ID has not helped
		c.expect("")
		c.Depth("DLQ.q", 1)
	}
}

func TestEchoOfAHeartbeatDoesNotFailTheFirstTransactionAfterAFailover(t *testing.T) {
	c := newRig(t).dialDotNet()
	c.fill("q", "a")
	c.reconnect(noHost)
	c.must(c.consumer(queue("q"), 1))
	c.post(c.begin(), &openwire.KeepAliveInfo{})
	c.post(c.ack(openwire.AckConsumed, c.expect("a")...))
	c.must(c.commit())
	c.Depth("q", 0)
}

func TestApplicationsAdvisoriesDoNotReplaceThoseOfItsClient(t *testing.T) {
	r := newRig(t)
	owner, c := r.dial(), r.watchAs("bob", "#")
	listener := c.consumer(topic("ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic"), 1000)
	change := func(name string, remove bool) (toClient, toApplication int) {
		d := openwire.Destination{Kind: jms.TemporaryQueue, Name: name}
		owner.must(&openwire.DestinationInfo{Destination: d, Remove: remove})
		for _, dispatch := range taken[*openwire.MessageDispatch](c) {
			equal(t, dispatch.Message.Advisory.Destination, d)
			if dispatch.Consumer == listener.ID {
				toApplication++
			} else {
				toClient++
			}
		}
		return toClient, toApplication
	}
	for _, closes := range []openwire.RemoveInfo{
		{Object: listener.ID}, {Object: openwire.SessionID{Connection: c.info.ID, Value: 1}},
	} {
		listener.CommandID = 0
		c.must(listener)
		toClient, toApplication := change("ID:replies", false)
		equal(t, [2]int{toClient, toApplication}, [2]int{1, 1})
		c.must(&closes)
		toClient, toApplication = change("ID:replies", true)
		equal(t, [2]int{toClient, toApplication}, [2]int{1, 0})
	}
}
