package gatewaytest

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// joined returns two connections that have ended their work in the branch g. The first has acknowledged a message of
// the queue "in", and the second has sent one to "out".
func joined(n *node) (consumer, producer *direct) {
	consumer, producer = n.direct(), n.direct()
	consumer.consume(1)
	first, second := consumer.start("g"), producer.join("g")
	consumer.acknowledge(first)
	producer.send(second, "out")
	second.End(false)
	producer.call(xaPrepare, "g", gateway.XAOutOfOrder)
	first.End(false)
	return consumer, producer
}

func TestXAAnyConnectionDecidesTheWorkOfAll(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string][]request{
		"two phases": {xaPrepare, xaPrepare, xaCommit, xaCommit}, "one phase": {xaOnePhase, xaOnePhase},
		"confirmed": {xaPrepareOnePhase, xaCommit, xaCommit}, "rollback": {xaRollback},
		"rollback when prepared": {xaPrepare, xaRollback, xaRollback},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for decider := range 3 {
				n := newNode(t, Driver{})
				consumer, producer := joined(n)
				n.depth("out", 0)
				for _, step := range steps {
					[]*direct{consumer, producer, n.direct()}[decider].call(step, "g", xaOK)
				}
				var returned uint64
				if name[0] == 'r' {
					returned = 1
				}
				consumer.holds(int(returned))
				n.isEmpty()
				consumer.holds(int(returned))
				n.depth("in", returned)
				n.depth("out", 1-returned)
			}
		})
	}
}

func TestXABranchesShareAConsumerAndOutliveItsSession(t *testing.T) {
	n := newXANode(t)
	d := n.direct()
	d.consume(3)
	for _, name := range []string{"a", "b", "c"} {
		b := d.start(name)
		d.acknowledge(b)
		b.End(name == "c")
	}
	d.session.End(gateway.SessionEnding{})
	d.call(xaPrepare, "b", xaOK)
	d.call(xaOnePhase, "a", xaOK)
	d.call(xaOnePhase, "c", gateway.XARolledBack)
	n.depth("in", 2)
	d.wire.cut()
	n.log.Reload()
	other := n.direct()
	other.recovers("b")
	other.call(xaOnePhase, "a", xaOK)
	other.call(xaOnePhase, "b", gateway.XAOutOfOrder)
	other.call(xaCommit, "b", xaOK)
	other.recovers("")
	n.depth("in", 1)
}

func TestXARequestsOutOfOrderChangeNothing(t *testing.T) {
	n := newXANode(t)
	d := n.direct()
	x := d.conn.XA()
	for _, r := range []request{xaPrepare, xaCommit, xaOnePhase, xaRollback, xaForget} {
		d.call(r, "g", gateway.XAUnknown)
	}
	_, err := x.Join(xid("g"))
	n.code(err, gateway.XAUnknown)
	_, err = x.Start(gateway.XID{Global: make([]byte, 65)}, 0)
	n.code(err, gateway.XAInvalid)

	b := d.start("g")
	_, err = n.direct().conn.XA().Start(xid("g"), 0)
	n.code(err, gateway.XADuplicate)
	_, err = x.Resume(xid("g"))
	n.code(err, gateway.XAOutOfOrder)
	d.send(b, "out")
	b.Suspend()
	d.call(xaPrepare, "g", gateway.XAOutOfOrder)
	other := n.direct()
	b, err = other.conn.XA().Resume(xid("g"))
	n.code(err, xaOK)
	other.send(b, "out")
	b.End(false)
	d.call(xaCommit, "g", gateway.XAOutOfOrder)
	d.call(xaPrepare, "g", xaOK)
	d.call(xaForget, "g", gateway.XAOutOfOrder)
	d.call(xaCommit, "g", xaOK)
	d.call(xaRollback, "g", gateway.XAOutOfOrder)
	n.depth("out", 2)
}

func TestXALostConnectionNeverLeavesAPartialCommit(t *testing.T) {
	n := newXANode(t)
	consumer, producer := joined(n)
	consumer.wire.cut()
	producer.call(xaPrepare, "g", gateway.XARolledBack)

	b, unfinished := producer.start("h"), n.direct()
	producer.send(b, "out")
	b.End(false)
	unfinished.send(unfinished.join("h"), "out")
	unfinished.wire.cut()
	producer.call(xaOnePhase, "h", gateway.XARolledBack)

	b = producer.conn.XA().Interrupted(xid("i"))
	producer.send(b, "out")
	b.End(false)
	producer.call(xaOnePhase, "i", gateway.XARolledBack)
	n.depth("in", 1)
	n.depth("out", 0)
	n.isEmpty()
}

func TestXAEndedSendsOutliveTheirConnection(t *testing.T) {
	n := newXANode(t)
	consumer, producer := joined(n)
	forgotten := producer.start("forgotten")
	producer.send(forgotten, "out")
	forgotten.End(false)
	producer.conn.Close(command.EndClosed, gateway.ByPeer)
	consumer.call(xaOnePhase, "g", xaOK)
	n.depth("out", 1)
	n.isEmpty()
}

func TestXAWorkAfterARollbackIsNotDone(t *testing.T) {
	t.Parallel()
	for _, own := range []bool{true, false} {
		n := newNode(t, Driver{})
		d := n.direct()
		d.consume(2)
		b, reaper := d.start("g"), d
		d.acknowledge(b)
		if !own {
			reaper = n.direct()
		}
		reaper.call(xaRollback, "g", xaOK)
		n.wait(time.Second)
		d.acknowledge(b)
		d.send(b, "out")
		if d.rejected != 1 {
			t.Errorf("%d sends were rejected, want 1", d.rejected)
		}
		d.holds(1)
		d.acknowledge(b)
		d.holds(0) // or the same two messages would go round
		b.End(false)
		d.call(xaOnePhase, "g", gateway.XAUnknown)
		d.holds(2)
		d.failedOnce()
		n.depth("out", 0)
		n.isEmpty()
	}
}

func TestXAConnectionsOfABranchCountOneFailureTogether(t *testing.T) {
	n := newXANode(t)
	first, second := n.direct(), n.direct()
	first.consume(1)
	a, b := first.start("g"), second.join("g")
	first.acknowledge(a)
	first.consumer.Close(gateway.Leave)
	second.consume(0)
	n.wait(txIdle + time.Second)
	second.holds(1)
	second.acknowledge(b)
	a.End(false)
	b.End(false)
	first.call(xaPrepare, "g", gateway.XATimedOut)
	n.wait(time.Second)
	second.holds(1)
	second.failedOnce()
}

func TestXATimeouts(t *testing.T) {
	n := newXANode(t)
	consumer, producer := joined(n)
	empty := producer.start("empty")
	patient, err := producer.conn.XA().Start(xid("patient"), txTotal-time.Second)
	n.code(err, xaOK)
	hasty, err := producer.conn.XA().Start(xid("hasty"), time.Second)
	n.code(err, xaOK)
	producer.send(patient, "out")

	// Work on one connection keeps the branch alive for the other.
	b := producer.join("g")
	for range 3 {
		n.wait(txIdle / 2)
		producer.send(b, "out")
	}
	consumer.holds(0)
	b.End(false)
	patient.End(false)
	producer.call(xaOnePhase, "patient", xaOK)
	hasty.End(false)
	producer.call(xaPrepare, "hasty", gateway.XATimedOut)

	n.wait(txIdle + time.Second)
	consumer.holds(1)
	producer.call(xaPrepare, "g", gateway.XATimedOut)
	n.wait(txTotal)
	producer.send(empty, "out")
	empty.End(false)
	producer.call(xaOnePhase, "empty", xaOK)
	n.depth("out", 2)
	n.isEmpty()
}

func TestXAOutcomeStaysTrue(t *testing.T) {
	n := newXANode(t)
	consumer, producer := joined(n)
	n.direct().outcome("g", command.TxRolledBack)
	producer.call(xaPrepare, "g", gateway.XAUnknown)
	n.wait(time.Second)
	consumer.holds(1)

	for _, name := range []string{"one", "two"} {
		b := producer.start(name)
		producer.send(b, "out")
		b.End(false)
	}
	producer.call(xaPrepareOnePhase, "one", xaOK)
	producer.call(xaPrepare, "two", xaOK)
	producer.wire.cut()
	consumer.outcome("one", command.TxCommitted)
	consumer.outcome("two", command.TxPrepared)
	consumer.outcome("three", command.TxExpired)
	consumer.recovers("two")
	n.depth("out", 1)
}

func TestXAHeuristicOutcomeIsListedUntilForgotten(t *testing.T) {
	n := newXANode(t)
	d := n.direct()
	for name, action := range map[string]command.BranchAction{"c": command.BranchCommit, "r": command.BranchRollback} {
		d.start(name).End(false)
		d.call(xaPrepare, name, xaOK)
		n.operate(&command.Branch{Action: action, Principal: gateway.Anonymous, XID: "xa:7:" + name + ":b"})
	}
	d.call(xaRollback, "c", gateway.XAHeuristicCommit)
	d.call(xaCommit, "r", gateway.XAHeuristicRollback)
	d.recovers("c r")
	d.call(xaForget, "c", xaOK)
	d.recovers("r")
}

func TestXABranchBelongsToItsUser(t *testing.T) {
	n := newXANode(t)
	owner, _ := joined(n)
	n.setAccess(command.Limits{})
	_, err := n.directAs(user).conn.XA().Start(xid("own"), 0)
	n.code(err, gateway.XAFailed)

	n.setAccess(command.Limits{}, use("#"))
	n.host = "elsewhere"
	other := n.directAs(user)
	_, err = other.conn.XA().Join(xid("g"))
	n.code(err, gateway.XAUnknown)
	other.call(xaRollback, "g", gateway.XAUnknown)
	owner.call(xaPrepare, "g", xaOK)
	other.recovers("")
	other.call(xaCommit, "g", gateway.XAUnknown)
	owner.recovers("g")
}

// guestIn returns a branch g that Anonymous has started, and in which the user has moved a message from "in" to "out".
func guestIn(n *node) (starter, guest *direct) {
	n.setAccess(command.Limits{}, use("in"), use("out"))
	starter, guest = n.direct(), n.directAs(user)
	guest.consume(1)
	first := starter.start("g")
	starter.send(first, "own")
	first.End(false)
	guest.call(xaRollback, "g", gateway.XAUnknown) // it has not joined yet
	second := guest.join("g")
	guest.acknowledge(second)
	guest.send(second, "out")
	second.End(false)
	return starter, guest
}

func TestXAAnotherUserJoinsButDoesNotCommit(t *testing.T) {
	n := newXANode(t)
	starter, guest := guestIn(n)
	guest.call(xaPrepare, "g", gateway.XAOutOfOrder)
	guest.call(xaOnePhase, "g", gateway.XAOutOfOrder)
	starter.call(xaPrepare, "g", xaOK)
	guest.recovers("")
	guest.call(xaRollback, "g", gateway.XAUnknown)
	starter.call(xaCommit, "g", xaOK)
	n.depth("in", 0)
	n.depth("out", 1)
	n.depth("own", 1)
	n.isEmpty()
}

func TestXAAnotherUserThatHasJoinedCanRollBack(t *testing.T) {
	n := newXANode(t)
	starter, guest := guestIn(n)
	guest.call(xaRollback, "g", xaOK)
	starter.call(xaOnePhase, "g", gateway.XAUnknown)
	guest.holds(1)
	n.depth("own", 0)
	n.isEmpty()
}

func TestXAAnotherUserJoinsOnlyAnUnambiguousBranchFromLevel4(t *testing.T) {
	n := newNodeWith(t, Driver{}, command.Level3, gateway.Config{})
	n.setAccess(command.Limits{}, use("#"))
	n.direct().start("g")
	_, err := n.directAs(user).conn.XA().Join(xid("g"))
	n.code(err, gateway.XAFailed)

	n = newXANode(t)
	n.setAccess(command.Limits{}, use("#"))
	n.setAccessOf("bob", command.Limits{}, use("#"))
	n.direct().start("g")
	n.directAs("bob").start("g")
	_, err = n.directAs(user).conn.XA().Join(xid("g"))
	n.code(err, gateway.XAUnknown)
}

func TestXASendsOfAClosedConnectionNeedTheirPermissionAtTheDecision(t *testing.T) {
	t.Parallel()
	for _, decider := range []string{user, gateway.Anonymous} {
		for _, revoked := range []bool{false, true} {
			n := newNode(t, Driver{})
			n.setAccess(command.Limits{}, use("in"), use("out"))
			starter, sender := n.directAs(decider), n.directAs(user)
			starter.start("g").End(false)
			b := sender.join("g")
			sender.send(b, "out")
			b.End(false)
			sender.conn.Close(command.EndClosed, gateway.ByPeer)
			starter.conn.Close(command.EndClosed, gateway.ByPeer)
			want, stored := xaOK, uint64(1)
			if revoked {
				n.setAccess(command.Limits{}, use("in"))
				want, stored = gateway.XARolledBack, 0
			}
			n.directAs(decider).call(xaOnePhase, "g", want)
			n.depth("out", stored)
		}
	}
}

func TestXAReusedXIDIsNotTakenForItsEarlierCommit(t *testing.T) {
	n := newXANode(t)
	d := n.direct()
	d.start("g").End(false)
	d.call(xaPrepareOnePhase, "g", xaOK)
	b := d.start("g")
	d.send(b, "out")
	b.End(false)
	d.call(xaPrepare, "g", xaOK)
	d.call(xaCommit, "g", xaOK)
	n.depth("out", 1)
}
