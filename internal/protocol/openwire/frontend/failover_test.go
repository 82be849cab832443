package frontend

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// commitUnheard commits one message to q, and loses the answer.
func (c *peer) commitUnheard() (commandID int32) {
	c.t.Helper()
	c.post(c.begin(), c.message(queue("q"), "m"))
	c.wire.Deafen()
	return c.call(c.commit(), noAnswer).Head().CommandID
}

func TestLostAnswerIsRepeatedBeforeTheGreeting(t *testing.T) {
	c := newRig(t).dial()
	commit, token := c.commitUnheard(), c.token()
	for range 2 { // the repeat can be lost too
		c.reconnect(token)
		equal(t, answerIn(c.early, commit), success)
		equal(t, len(c.wire.Logged()), 0)
	}
	c.Depth("q", 1)
}

func TestEverySessionGetsItsLostAnswer(t *testing.T) {
	c := newRig(t).dial()
	c.post(&openwire.SessionInfo{ID: openwire.SessionID{Connection: c.info.ID, Value: 2}})
	c.commitUnheard()
	first, second := c.commitUnheard(), c.commitUnheard()
	c.reconnect(c.token())
	equal(t, answerIn(c.early, first), success)
	equal(t, answerIn(c.early, second), success)
	equal(t, len(c.early), 2)
}

func TestOnePhaseXACommitGetsItsLostAnswer(t *testing.T) {
	c := newRig(t).dial()
	c.post(c.start("g"), c.message(queue("q"), "m"), c.op(openwire.TxEnd))
	commit := c.must(c.commit())
	c.reconnect(c.token())
	equal(t, answerIn(c.early, commit.Head().CommandID), success)
}

func TestCommitWithoutAnEarlyAnswerNeverTakesEffect(t *testing.T) {
	c := newRig(t).dial()
	c.policy("q", command.PolicyValue{Setting: command.MaxMessages, Number: 1})
	c.post(c.begin(), c.message(queue("q"), "a"), c.message(queue("q"), "b"))
	c.call(c.commit(), openwire.ClassTransactionRolledBack)
	c.post(c.begin(), c.message(queue("q"), "late"))
	old := *c
	c.greet(c.token())
	equal(t, len(c.early), 0)
	old.call(old.commit(), openwire.ClassTransactionRolledBack)
	c.Depth("q", 0)
}

func TestNodeWithoutAMajorityDoesNotGreetAToken(t *testing.T) {
	c := newRig(t).dial()
	c.noQuorum = true
	c.next = c.protocol.Handshake(t.Context(), fakeLogin{})
	step := c.step(&openwire.WireFormatInfo{Version: openwire.MaxVersion, Host: c.token()})
	equal(t, step.Status, protocol.Failed)
	equal(t, len(step.Output), 0)
}

// commitIn sends a message to q in a session, and checks the answer to its commit.
func (c *peer) commitIn(session int64, want string) {
	c.t.Helper()
	begin, m := c.begin(), c.message(queue("q"), "m")
	m.Producer.Session = session
	c.post(&openwire.SessionInfo{ID: openwire.SessionID{Connection: c.info.ID, Value: session}}, begin, m)
	c.call(c.commit(), want)
}

func TestTokenIsVoidOnceTheClientHasTheNextOne(t *testing.T) {
	for _, idle := range []bool{true, false} {
		c := newRig(t).dial()
		c.commitUnheard()
		used := c.token()
		c.reconnect(used)
		if idle {
			c.Wait(minTokenLife + pollTime)
		} else {
			c.commitIn(1, success)
			c.commitIn(1, success)
		}
		reader := c.newPeer()
		reader.greet(used)
		equal(t, len(reader.early), 0)
		c.commitIn(1, success)
		c.must(&openwire.RemoveInfo{Object: c.info.ID})
		c.post(&openwire.ShutdownInfo{})
		equal(t, c.State().Sessions(), 1) // it keeps abandoned sockets out
	}
}

func TestOldTokenCoversTheNextConnection(t *testing.T) {
	c := newRig(t).dial()
	old := c.token()
	c.reconnect(old)
	commit := c.commitUnheard()
	c.reconnect(old)
	equal(t, answerIn(c.early, commit), success)
}

func TestClientThatKeepsReconnectingLeavesFewLedgers(t *testing.T) {
	c := newRig(t).dial()
	for range 40 {
		c.reconnect("host")
	}
	equal(t, c.State().Sessions(), 18)
}

func TestFencedConnectionCommitsOnceItsClientHasReadAnAnswer(t *testing.T) {
	c := newRig(t).dial()
	c.newPeer().greet(c.token())
	c.commitIn(1, openwire.ClassTransactionRolledBack)
	c.commitIn(2, openwire.ClassTransactionRolledBack)
	c.commitIn(1, success)
	c.commitIn(3, success)
	c.Depth("q", 2)
}

func TestFenceStopsAOnePhaseXACommit(t *testing.T) {
	c := newRig(t).dial()
	c.post(c.start("g"), c.message(queue("q"), "m"), c.op(openwire.TxEnd))
	c.newPeer().greet(c.token())
	c.call(c.commit(), "xaErrorCode:100")
	c.Depth("q", 0)
}

func TestCommitBehindALateLoginIsFenced(t *testing.T) {
	for _, withToken := range []bool{true, false} {
		c := newRig(t).dial()
		c.info.FailoverReconnect = true
		host := "host"
		if withToken {
			host = c.token()
		}
		c.greet(host)
		abandoned := *c
		c.greet(c.token())
		abandoned.logIn()
		abandoned.commitIn(1, openwire.ClassTransactionRolledBack)
		c.Depth("q", 0)
	}
}

func TestReconnectWithoutTheTokenNamesTheLastCommit(t *testing.T) {
	c := newRig(t).dial()
	c.commitUnheard()
	c.commitUnheard()
	c.reconnect("host")
	equal(t, fmt.Sprint(c.wire.Logged()), "[unanswered: [TX:ID:client-1:2]]")
}

func TestClientFromAnotherTimelineIsReported(t *testing.T) {
	for _, host := range []string{newRig(t).dial().token(), "host"} {
		c := newRig(t).newPeer()
		c.reconnect(host)
		equal(t, fmt.Sprint(c.wire.Logged()), "[unanswered: []]")
	}
}

func TestTokenHasOnlyRandomBytes(t *testing.T) {
	r := newRig(t)
	r.protocol.cfg.Random = func(b []byte) { copy(b, strings.Repeat("\xab", len(b))) }
	equal(t, r.dial().token(), "oncemq-"+strings.Repeat("ab", 16)+"-2")
}

func TestOtherNodesAreAnnouncedFirst(t *testing.T) {
	urls := strings.Split(newRig(t).dial().brokers, ",")
	for i, url := range urls {
		address, _, _ := strings.Cut(url, "?")
		equal(t, address, []string{"ssl://[::1]:2", "ssl://one:1"}[i%2])
	}
	slices.Sort(urls)
	equal(t, len(slices.Compact(urls)), 2*listRounds)
}

func TestReplayWithoutItsAcknowledgementIsRolledBack(t *testing.T) {
	for _, sends := range []bool{true, false} {
		c := newRig(t).dial()
		c.fill("in", "a")
		consumer := c.must(c.consumer(queue("in"), 1))
		work := []openwire.Command{c.begin()}
		if sends {
			work = append(work, c.message(queue("out"), "b"))
		}
		c.post(work...)
		c.post(c.ack(openwire.AckConsumed, c.expect("a")...))
		c.reconnect(c.token())
		c.post(consumer)
		c.post(work...)
		c.heartbeat()
		c.call(c.commit(), openwire.ClassTransactionRolledBack)
		c.Depth("in", 1)
		c.Depth("out", 0)
	}
}

func TestTransactionsThatLackNothingCommitAfterAFailover(t *testing.T) {
	c := newRig(t).dial()
	begin, send := c.begin(), c.message(queue("q"), "a")
	c.post(begin, send)
	c.last++ // another session's command is lost
	c.reconnect(c.token())
	c.post(begin, send)
	c.heartbeat()
	c.must(c.commit())

	c.reconnect(c.token())
	c.must(c.consumer(queue("q"), 1))
	c.post(c.begin(), c.ack(openwire.AckConsumed, c.expect("a")...))
	c.heartbeat()
	c.must(c.commit())
	c.Depth("q", 0)
}

func TestMessageOfAnEarlierConnectionCannotBeCommitted(t *testing.T) {
	c := newRig(t).dial()
	c.fill("in", "a")
	consumer := c.must(c.consumer(queue("in"), 1))
	old := c.expect("a")[0]
	c.reconnect(c.token())
	c.post(consumer)
	c.heartbeat()
	again := c.expect("a*")[0]
	equal(t, again.ID.Text, old.ID.Text)
	equal(t, again.ID.Producer == old.ID.Producer, false)
	c.post(c.begin(), c.message(queue("out"), "b"), c.ack(openwire.AckConsumed, old))
	c.call(c.commit(), openwire.ClassTransactionRolledBack)
	c.post(c.ack(openwire.AckPoison, old))
	c.post(c.begin(), c.ack(openwire.AckConsumed, old))
	equal(t, c.open, false)
	c.Depth("in", 1)
	c.Depth("out", 0)
}

func TestResendIsStoredOnce(t *testing.T) {
	for _, start := range []int32{10, math.MaxInt32 - 1, -2} { // command IDs wrap around
		c := newRig(t).dial()
		c.last = start
		first := c.must(c.message(queue("a,b"), "1"))
		c.last++
		second := c.must(c.message(queue("a"), "2"))
		c.reconnect("host")
		c.must(first)
		c.must(second)
		c.must(c.message(queue("a"), "3"))
		c.Depth("a", 3)
		c.Depth("b", 1)
	}
}

func TestResendsOutOfOrderGetTheirTrueResults(t *testing.T) {
	c := newRig(t).dial()
	stored := c.must(c.message(queue("q"), "1"))
	lost := c.message(queue("q"), "2")
	c.last++
	lost.CommandID = c.last
	c.reconnect("host")
	later := c.must(c.message(queue("q"), "3"))
	for range 2 { // the answers can be lost too
		c.must(stored)
		c.call(lost, "was not stored")
		c.must(later)
		c.reconnect("host")
	}
	c.Depth("q", 2)
}

func TestReplayedBranchGetsItsFirstAnswers(t *testing.T) {
	c := newRig(t).dial()
	work := []openwire.Command{c.start("g"), c.message(queue("q"), "m"), c.op(openwire.TxEnd)}
	c.post(work...)
	prepare, commit := c.must(c.op(openwire.TxPrepare)), c.op(openwire.TxCommitTwoPhase)
	for range 2 {
		c.reconnect(c.token())
		c.post(work...)
		c.must(prepare)
		c.must(commit)
		c.Depth("q", 1)
	}
}

func TestReplayOfAResumedBranchIsRolledBack(t *testing.T) {
	codes := map[openwire.TransactionOp]string{openwire.TxPrepare: "-3", openwire.TxCommitOnePhase: "100"}
	for decision, code := range codes {
		c := newRig(t).dial()
		c.post(c.start("g"), c.message(queue("q"), "first half"), c.op(openwire.TxEnd))
		c.wire.Cut()
		c.reconnect(c.token())
		c.post(c.start("g"), c.message(queue("q"), "second half"), c.op(openwire.TxEnd))
		c.heartbeat()
		c.call(c.op(decision), "xaErrorCode:"+code)
		c.post(c.start("next"), c.message(queue("q"), "whole"), c.op(openwire.TxEnd))
		c.must(c.commit())
		c.Depth("q", 1)
	}
}

// prepareSend sends a message to q in a branch, and checks the answer to its prepare.
func (c *peer) prepareSend(global, want string) {
	c.t.Helper()
	c.post(c.start(global), c.message(queue("q"), "m"), c.op(openwire.TxEnd))
	c.call(c.op(openwire.TxPrepare), want)
}

func TestLateReplayIsNotPrepared(t *testing.T) {
	c := newRig(t).dial()
	c.reconnect("host")
	c.Wait(2 * time.Minute)
	c.prepareSend("resumed", "xaErrorCode:-3")
}

func TestIdleClientLosesNoBranchAfterAFailover(t *testing.T) {
	c := newRig(t).dial()
	c.reconnect("host")
	c.heartbeat()
	c.prepareSend("new", success)
}

func TestBusyClientGetsPastItsReplay(t *testing.T) {
	c := newRig(t).dial()
	c.reconnect("host")
	for _, global := range []string{"first", "second"} {
		c.prepareSend(global, "xaErrorCode:-3")
		c.must(c.op(openwire.TxRollback))
	}
	c.prepareSend("third", success)
}

func TestFailoversDoNotMakeDeadLettersOfPrefetchedMessages(t *testing.T) {
	c := newRig(t).dial()
	m := c.message(queue("q"), "a")
	m.Properties = openwire.AppendMap(nil, jms.Fields{{Name: []byte("own"), Value: jms.Long(1)}})
	c.must(m)
	consumer := c.must(c.consumer(queue("q"), 1))
	for range clientRedeliveries + 1 {
		c.reconnect(c.token())
		c.post(consumer)
	}
	fields, err := openwire.ParseMap(c.expect("a*******")[0].Properties)
	equal(t, err, nil)
	equal(t, string(fields[0].Name)+" "+string(fields[1].Name), "redeliveryDelay own")
}

func TestClientTriesAnnouncedAddressesBrieflyUnlessItHasReachedOne(t *testing.T) {
	r := newRig(t)
	for host, brief := range map[string]bool{"balancer": true, "one": false, r.dial().token(): false} {
		c := r.newPeer()
		c.greet(host)
		c.logIn()
		for url := range strings.SplitSeq(c.brokers, ",") {
			equal(t, strings.Contains(url, "connectionTimeout=2000"), brief)
		}
	}
}

func TestReachingALoadBalancerIsNotReachingTheNodes(t *testing.T) {
	self := protocol.Member{Address: protocol.Address{Host: "192.0.2.1"}, Self: true}
	for _, host := range []string{self.Host, newRig(t).dial().token()} {
		l := transport{greeting: &openwire.WireFormatInfo{Host: host}}
		equal(t, l.reachesAnnounced([]protocol.Member{self}), true)
		l.socket.Balanced = true
		equal(t, l.reachesAnnounced([]protocol.Member{self}), false)
	}
}
