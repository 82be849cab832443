package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestNothingButTheLoginIsAcceptedBeforeIt(t *testing.T) {
	c := newRig(t).dial()
	for _, p := range []openwire.Command{
		c.message(queue("q"), "m"), c.consumer(queue("q"), 1), c.commit(), &openwire.BrokerInfo{},
		&openwire.WireFormatInfo{Version: openwire.MaxVersion},
		&openwire.ConnectionInfo{User: "u", Password: strings.Repeat("x", maxLoginFrame)},
	} {
		c.greet(c.token())
		step := c.step(p)
		equal(t, step.Status == protocol.Failed && step.Fault != nil, true)
	}
}

func TestOnlyAFinalRefusalStopsAFailover(t *testing.T) {
	for err, want := range map[error]string{auth.ErrDenied: openwire.ClassSecurity, auth.ErrLater: noAnswer} {
		c := newRig(t).newPeer()
		c.next = c.protocol.Handshake(t.Context(), fakeLogin{err: err})
		c.step(&openwire.WireFormatInfo{Version: openwire.MaxVersion})
		c.info.ResponseRequired = true
		equal(t, c.step(&c.info).Status, protocol.Failed)
		class, _, _ := strings.Cut(answerIn(c.inbox, 0), ":")
		equal(t, class, want)
	}
}

func TestOpenWireNeedsLevel5(t *testing.T) {
	c := newRigAt(t, command.Level4).newPeer()
	c.greet("host")
	c.call(&c.info, "needs feature level 5")
}

func TestSecondLoginMayChangeTheClientIDButNotTheUser(t *testing.T) {
	first := newRig(t).dial()
	c := first.newPeer()
	c.greet("host")
	c.info.ClientID = first.info.ClientID
	c.call(&c.info, openwire.ClassInvalidClientID)
	c.info.ClientID = "other"
	c.must(&c.info)
	c.info.User = "admin"
	c.call(&c.info, "change of user")
}

func TestSilentClientGetsHeartbeatsAndIsThenClosed(t *testing.T) {
	c := newRig(t).newPeer()
	c.inactivity = 3000
	c.greet("host")
	c.logIn()
	c.Wait(3500 * time.Millisecond)
	equal(t, len(taken[*openwire.KeepAliveInfo](c)), 3)
	equal(t, c.open, true)
	c.Wait(time.Second)
	equal(t, strings.Contains(c.wire.EndReason(), "maxInactivityDuration"), true)
}

func TestClientStartsItsHeartbeatsWithinItsLimitOnSilence(t *testing.T) {
	c := newRig(t).newPeer()
	c.next = c.protocol.Handshake(t.Context(), fakeLogin{})
	c.step(&openwire.WireFormatInfo{Version: openwire.MaxVersion, MaxInactivity: 3000, InitialDelay: 10_000})
	equal(t, c.inbox[0].(*openwire.WireFormatInfo).InitialDelay, 1000)
}

func TestHeldBackSendDoesNotStopAcknowledgements(t *testing.T) {
	c := newRig(t).dial()
	c.policy("q", command.PolicyValue{Setting: command.MaxMessages, Number: 1},
		command.PolicyValue{Setting: command.WhenFull, Number: command.FullHold})
	c.must(c.consumer(queue("q"), 5))
	c.must(c.message(queue("q"), "a"))
	waiting := c.call(c.message(queue("q"), "b"), noAnswer)
	c.must(c.ack(openwire.AckConsumed, c.expect("a")...))
	c.Wait(time.Second)
	c.answered(waiting, success)
	c.expect("b")
}

func TestCommitAndCloseWaitForHeldBackSends(t *testing.T) {
	c := newRig(t).dial()
	c.SetCapacity(command.CapacityLow)
	c.post(c.begin(), c.message(queue("q"), "dropped"))
	c.must(c.op(openwire.TxRollback))
	c.post(c.begin(), c.message(queue("q"), "a"), c.message(queue("q"), "b"))
	commit := c.call(c.commit(), noAnswer)
	c.tx = openwire.TransactionID{}
	c.post(c.message(queue("q"), "c"))
	pendingClose := c.call(&openwire.RemoveInfo{Object: c.info.ID}, noAnswer)
	c.SetCapacity(command.CapacityOK)
	c.Wait(time.Second)
	c.answered(commit, success)
	c.answered(pendingClose, success)
	c.Depth("q", 3)
}

func TestRefusedAsynchronousSendIsReported(t *testing.T) {
	c := newRig(t).dial()
	bad := c.message(queue("q,$reserved"), "m")
	c.must(&openwire.ProducerInfo{ID: bad.Producer, WindowSize: 1})
	c.post(bad)
	equal(t, len(taken[*openwire.ConnectionError](c)), 1)
	equal(t, taken[*openwire.ProducerAck](c)[0].Size, bad.WindowSize())
	c.post(c.begin(), c.message(queue("q"), "m"), c.message(queue("$reserved"), "m"))
	c.call(c.commit(), "are reserved")
	c.Depth("q", 0)
}

func TestOversizeMessageIsRefusedWithoutAClose(t *testing.T) {
	c := newRig(t).dial()
	m := c.message(queue("q"), "")
	m.Content = make([]byte, gateway.MaxMessageSize+maxRequestFrame)
	c.call(m, openwire.ClassResourceAllocation)
	c.must(c.message(queue("q"), strings.Repeat("x", gatewaytest.QueuedBytes)))
	c.Depth("q", 1)
}

func TestHugeMessageWaitsInTheSocketForCredit(t *testing.T) {
	c := newRig(t).dial()
	c.SetCapacity(command.CapacityLow)
	frame := c.codec.Append(nil, c.message(queue("q"), strings.Repeat("x", gatewaytest.QueuedBytes)))
	c.wire.Exchange(frame[:smallFrame])
	c.wire.Exchange(frame[smallFrame : 2*smallFrame])
	equal(t, c.wire.Unread() >= smallFrame, true)
	c.wire.Exchange(frame[2*smallFrame:])
	c.SetCapacity(command.CapacityOK)
	c.Wait(time.Second)
	c.Depth("q", 1)
}

func TestBranchThatHasTimedOutCannotBeResumed(t *testing.T) {
	c := newRig(t).dial()
	c.post(c.start("g"), c.message(queue("q"), "first half"), c.op(openwire.TxEnd))
	c.Wait(7 * time.Minute)
	c.post(c.start("g"), c.message(queue("q"), "second half"), c.op(openwire.TxEnd))
	c.call(c.commit(), "xaErrorCode:100")
	c.Depth("q", 0)
}
