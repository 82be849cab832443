package sim

import (
	"bytes"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// transactionScenarios cover transactions and their outcomes (interleavings 2.x).
func transactionScenarios() []scenario {
	return []scenario{
		{name: "2.1-commit-answer-lost", play: commitAnswerLost, breaks: []mutant.Mutant{mutant.OutcomeLookup}, about: `
The home has applied a commit and dies before it says so. The client resumes at another node, replays its operations and commits
again. Apply looks for the outcome first: the answer is the first one, and nothing is done twice.`},
		{name: "2.1-repeated-commit", play: repeatedCommit, breaks: []mutant.Mutant{mutant.OperationCount}, about: `
A consumer has accepted a message in a transaction. Its connection breaks, and it is away for longer than its grace period: the
message goes to another, which consumes it. It resumes and commits; the new home has collected fewer operations than the commit
says. It is recorded as rolled back (incomplete); else half of it would happen.`},
		{name: "2.2-undecided-is-decided", play: undecidedIsDecided, breaks: []mutant.Mutant{mutant.OutcomeUndecided, mutant.RollbackKeeps}, about: `
Another process asks how a transaction ended that has not ended yet. It is decided by that: rolled back, and recorded. Its owner,
which commits a moment later, is told the same, and the message that it took goes to the next consumer.`},
		{name: "2.2-expired", play: expired, about: `
A session that closed in order has acknowledged its outcomes and is forgotten. Whoever asks for one of its transactions is told
"expired": not "rolled back", as for one that was never begun.`},
		{name: "2.3-unknown-is-kept", slow: true, play: unknownIsKept, knobs: tickEverySecond, about: `
A caller gives a commit up whose answer doesn't come, and is told "unknown": it notes the transaction's id. The same session goes on
with the next transactions. An hour later a recovery process asks for the noted one: the answer is still there, as nobody had
acknowledged it.`},
		{name: "2.5-prepared-is-not-undecided", play: preparedIsNotUndecided, breaks: []mutant.Mutant{mutant.PreparedNotStored, mutant.SecondDecision}, knobs: flushAll, about: `
Asking for an undecided transaction rolls it back. One that is prepared is its manager's alone: it outlives its client, a loss of power and
all grace periods, and whoever asks is told "prepared". The first decision stands.`},
		{name: "2.6-rollback-after-unknown", play: rollbackAfterUnknown, breaks: []mutant.Mutant{mutant.UnknownRolledBack}, about: `
A caller gives a commit up and rolls back to be safe. But the commit was applied. Rollback resolves it first, and says "committed":
it never reports a committed transaction as rolled back.`},
		{name: "2.8-token", play: tokenAsks, breaks: []mutant.Mutant{mutant.OutcomeUndecided}, about: `
A generic client such as Qpid JMS can't know how a commit ended whose answer was lost with its node, and calls it rolled back. It has
named the transaction by a token; with that it asks on another node and is told: committed.`},
	}
}

func commitAnswerLost(s *stage) {
	d := moving(s)
	s.onEffect(s.gateway, command.EffectDecided, func() {
		s.logf("n%d applies the commit", s.gateway.id)
		s.soon(func() { s.gateway.crash(false) })
	})
	d.commit()
	d.committed()
	s.must(d.p.at() != s.gateway, "the client has its answer from the node that died")
}

func repeatedCommit(s *stage) {
	d := moving(s)
	d.p.a.sock.cut()
	s.logf("mover's connection breaks")
	d.p.a.pause(7 * second)
	m := s.goClient("consumer", s.third).consumes("a")
	s.must(m == d.t.settles[0].m, "%s came, not what mover had", m.id)
	s.until("mover is back", func() bool { return !d.p.a.paused && d.p.at() != nil })
	d.commit()
	d.rolledBack()
	all, _ := s.depth("b")
	s.must(all == 0, "%d messages in queue b of a transaction that is rolled back", all)
}

func undecidedIsDecided(s *stage) {
	d := moving(s)
	recovery := s.goClient("recovery", s.third)
	look := recovery.ask(d.t.id, d.t.name, false)
	s.must(look == "open", "a look at it says %q", look)
	first := recovery.ask(d.t.id, d.t.name, true)
	s.must(first == "rolled-back", "the first answer is %q", first)
	d.commit()
	d.rolledBack()
	second := recovery.ask(d.t.id, d.t.name, true)
	s.must(second == first, "the answer was %q and is %q", first, second)
	s.goClient("consumer", s.third).consumes("a")
}

func expired(s *stage) {
	d := moving(s)
	d.commit()
	d.committed()
	recovery := s.goClient("recovery", s.third)
	before := recovery.ask(d.t.id, d.t.name, true)
	s.must(before == "committed", "before the session's end the answer is %q", before)
	never := d.t.id
	never[23] += 7
	unbegun := recovery.ask(never, "the session's number 8, never begun", true)
	s.must(unbegun == "rolled-back", "a transaction that was never begun is %q", unbegun)
	s.logf("mover closes in order")
	d.p.leave()
	s.wait(second)
	after := recovery.ask(d.t.id, d.t.name, true)
	s.must(after == "expired", "after the session's end the answer is %q", after)
}

// unheard commits a transaction, and blocks the reply on its way to the client.
func unheard(s *stage) *scriptedTx {
	d := moving(s)
	d.p.a.sock.down.jammed = true
	s.logf("what n%d sends to mover is jammed: no answer arrives", s.gateway.id)
	s.onEffect(s.gateway, command.EffectDecided, func() { s.logf("n%d applies the commit", s.gateway.id) })
	d.commit()
	s.wait(100 * ms)
	return d
}

// unanswered is like unheard, but the client then stops waiting.
func unanswered(s *stage) *scriptedTx {
	d := unheard(s)
	outcome, reason := d.tx.Abandon()
	d.gaveUp = true
	d.told(outcome, reason)
	s.must(outcome == client.TxUnknown, "a caller that gives up is told %v", outcome)
	return d
}

func unknownIsKept(s *stage) {
	d := unanswered(s)
	d.p.a.sock.down.release()
	s.logf("the jam clears")
	for range 3 {
		next := d.p.begin()
		next.send("b")
		next.commit()
		next.committed()
	}
	s.logf("an hour passes")
	s.wait(time.Hour)
	state := s.goClient("recovery", s.third).ask(d.t.id, d.t.name, true)
	s.must(state == "committed", "an hour later it is %q", state)
	d.t.decide(s.simulation.checker, done, "the log")
}

func rollbackAfterUnknown(s *stage) {
	d := unanswered(s)
	s.gateway.crash(false)
	s.logf("mover rolls %s back, to be safe", d.t.name)
	d.tx.Rollback()
	d.p.a.pump()
	s.until("the rollback is answered", d.tx.Done)
	outcome, reason := d.tx.Result()
	d.told(outcome, reason)
	s.must(outcome == client.TxCommitted, "Rollback of a committed transaction says %v", outcome)
}

// asks sends a request to $oncemq.outcome and returns the reply.
func (g *generic) asks(properties msgcodec.Map) (body string, answers msgcodec.Map) {
	replies := "reply." + g.name
	before := len(g.replies)
	if before == 0 {
		g.listen(replies, 10)
	}
	b := msgcodec.AppendProperties(nil, &msgcodec.Properties{ReplyTo: replies})
	b = msgcodec.AppendApplicationProperties(b, properties)
	g.put(g.producer("$oncemq.outcome"), nil, msgcodec.AppendAMQPValue(b, nil))
	g.s.until("there is a reply", func() bool { return len(g.replies) > before })
	x, _ := msgcodec.ParseSections(g.replies[before], msgcodec.Limits{})
	answers, _ = msgcodec.DecodeApplicationProperties(x.ApplicationProperties, msgcodec.Limits{})
	if x.BodyKind == msgcodec.BodyValue {
		v, _ := amqp.DecodeBody(&x, msgcodec.Limits{})
		body, _ = v.(string)
	}
	return body, answers
}

func tokenAsks(s *stage) {
	g := s.generic("jms", s.gateway)
	token, _ := g.asks(msgcodec.Map{{Key: "token", Value: true}})
	s.must(len(token) == 32, "the token is %q", token)
	g.logf("has a token")
	a := *amqp.NewAttach("tx", amqp.RoleSender)
	a.Source = &amqp.Source{Outcomes: outcomes}
	a.Coordinator = &amqp.Coordinator{Capabilities: []msgcodec.Symbol{amqp.CapLocalTransactions}}
	co, _ := g.session.Attach(a)
	g.a.pump()
	s.until("the coordinator is there", func() bool { return co.Credit() > 0 })
	declared, _ := g.answer(g.put(co, nil, msgcodec.AppendAMQPValue(nil, &amqp.Declare{}))).(*amqp.Declared)
	if declared == nil {
		s.stop("no transaction was declared")
	}
	in := &amqp.TransactionalState{TxnID: bytes.Clone(declared.TxnID)}
	g.logf("names its transaction token/1, and sends m0 in it")
	g.answer(g.put(g.producer("$oncemq.tx"), in, msgcodec.AppendAMQPValue(nil, token+"/1")))
	m := s.checker.newMessage("b")
	m.begun = true
	g.answer(g.put(g.producer("b"), in, m.payload()))
	s.onEffect(s.gateway, command.EffectDecided, func() {
		s.logf("n%d applies the commit", s.gateway.id)
		s.soon(func() { s.gateway.crash(false) })
	})
	g.logf("discharges it")
	g.put(co, nil, msgcodec.AppendAMQPValue(nil, &amqp.Discharge{TxnID: in.TxnID}))
	s.until("its node is gone", func() bool { return g.ended })
	again := s.generic("jms again", s.third)
	_, answers := again.asks(msgcodec.Map{{Key: "tx", Value: token + "/1"}})
	outcome, _ := answers.Lookup("outcome")
	again.logf("asks the log for token/1: %v", outcome)
	s.must(outcome == "committed", "the outcome by the token is %v", outcome)
	m.sent = done
	_, answers = again.asks(msgcodec.Map{{Key: "tx", Value: token + "/2"}})
	outcome, _ = answers.Lookup("outcome")
	s.must(outcome == "rolled-back", "the outcome of a number that was never used is %v", outcome)
	_, answers = again.asks(msgcodec.Map{{Key: "tx", Value: token + "/2"}, {Key: "decide", Value: false}})
	outcome, _ = answers.Lookup("outcome")
	s.must(outcome == "rolled-back", "asked again, without a decision, it is %v", outcome)
}

func preparedIsNotUndecided(s *stage) {
	d := moving(s)
	s.logf("mover prepares %s", d.t.name)
	d.tx.Prepare("xid")
	d.p.a.pump()
	s.until("it is prepared", d.tx.Done)
	d.p.a.die(false)
	s.wait(second)
	s.powerFails()
	s.logf("two minutes pass")
	s.wait(120 * second)
	manager := s.goClient("manager", s.third)
	answer := manager.ask(d.t.id, d.t.name, true)
	s.must(answer == "prepared", "the answer is %q", answer)
	s.has("b", 0)
	for _, action := range []string{"commit", "rollback"} {
		q := &client.Query{Action: action, XID: "xid"}
		manager.k.c.StartQuery(q)
		manager.a.pump()
		s.until("it is decided", q.Done)
		s.logf("manager asks for its %s: %s", action, q.State)
		s.must(q.State == "committed", "behind a %s it is %q", action, q.State)
	}
	d.t.asked, d.t.sends[0].begun, d.t.sends[1].begun = true, true, true
	d.t.decide(s.simulation.checker, done, "the manager")
	s.has("b", 2)
}

func tickEverySecond(k *knobs) { k.limits.Tick = second }
