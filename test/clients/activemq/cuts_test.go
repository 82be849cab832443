package activemq

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
)

// The kinds of work, as the Java class JobSession names them.
const (
	plainSend = "PLAIN_SEND"
	send      = "SEND"
	resumed   = "XA_RESUMED"
	transfer  = "TRANSFER"
	onePhase  = "XA_ONE_PHASE"
	twoPhase  = "XA_TWO_PHASE"
)

var kinds = []string{plainSend, send, resumed, transfer, onePhase, twoPhase}

// inOrder is the option with which the client learns true outcomes.
const inOrder = "randomize=false"

// cut is a series of traps.
type cut struct {
	name  string
	traps []trap
	// holdsCommit delays the client's next commit until the failover is over, after the client has decided to send it.
	holdsCommit bool
}

func cutAt(name string, at func(frame) bool, f fate) cut {
	return cut{name: name, traps: []trap{{at: at, fate: f}}}
}

func (c cut) then(next cut) cut {
	return cut{name: c.name + ", then " + next.name, traps: slices.Concat(c.traps, next.traps)}
}

// requestCuts returns the cuts of a request that has a reply.
func requestCuts(name string, at func(frame) bool) []cut {
	lostReply := cutAt("lost reply to "+name, at, replyLost)
	return []cut{
		lostReply,
		cutAt("dropped "+name, at, dropped),
		cutAt("torn "+name, at, torn),
		cutAt("passed "+name, at, passed),
		cutAt("late "+name, at, late),
		lostReply.then(lostReply),
		lostReply.then(cutAt("lost reply to greeting", frame.IsGreeting, replyLost)),
		lostReply.then(cutAt("dropped login", frame.IsLogin, dropped)),
	}
}

// cutsOf returns the cuts for a kind of work. For a transaction, eight of them hit the commit.
func cutsOf(kind string) []cut {
	if kind == plainSend {
		return requestCuts("send", frame.IsSend)
	}
	cuts := append(requestCuts("commit", frame.IsCommit),
		cutAt("dropped begin", frame.IsBegin, dropped), cutAt("passed send", frame.IsSend, passed))
	lostAck := cutAt("dropped acknowledgement", frame.IsAck, dropped)
	switch kind {
	case send:
		replay := cutAt("replay before the commit", frame.IsSend, passed)
		replay.holdsCommit = true
		return append(cuts, replay)
	case transfer:
		return append(cuts, lostAck, cut{name: "replay before the commit", traps: lostAck.traps, holdsCommit: true})
	case resumed:
		return append(cuts, requestCuts("prepare", frame.IsPrepare)...)
	case twoPhase:
		cuts = append(cuts, requestCuts("prepare", frame.IsPrepare)...)
	}
	return append(cuts, lostAck, cutAt("lost reply to end", frame.IsEnd, replyLost))
}

// fullRounds is how often each cut is made. A round cuts 16 commits of local transactions, and 24 of XA branches.
var fullRounds = testkit.ByNight(1, 7)

// cutEverywhere takes one connection through all cuts of a kind of work.
func (a application) cutEverywhere(options, kind string, rounds int) faults {
	a.t.Helper()
	a.open(options, kind)
	cuts := slices.Repeat(cutsOf(kind), rounds)
	for _, c := range cuts {
		a.work(3, c)
	}
	found := a.audit()
	a.t.Logf("%s, %s, %d cuts: %+v", options, kind, len(cuts), found)
	return found
}

func eachClient(t *testing.T, test func(t *testing.T, client string)) {
	for _, client := range clients.PickFew(clients.ActiveMQ) {
		t.Run(client, func(t *testing.T) { test(t, client) })
	}
}

func wantTrueOutcomes(t *testing.T, s *site, rounds int) {
	for _, client := range clients.Pick(clients.ActiveMQ) {
		t.Run(client, func(t *testing.T) {
			a := s.start(t, client)
			for _, kind := range testkit.ByForm([]string{plainSend, transfer, twoPhase}, kinds) {
				found := a.cutEverywhere(inOrder, kind, rounds)
				if kind == onePhase {
					found.UnknownRollbacks = 0 // the client reports its own rollback as XAER_RMFAIL
				}
				if found != (faults{}) {
					t.Errorf("%s: %+v", kind, found)
				}
			}
		})
	}
}

func TestOutcomesAreTrueWhereverTheConnectionIsCut(t *testing.T) {
	t.Parallel()
	t.Run("TLS", func(t *testing.T) { wantTrueOutcomes(t, startNodesWithTLS(t, 3), fullRounds) })
	if long {
		t.Run("single node", func(t *testing.T) { wantTrueOutcomes(t, startNodes(t, 1), 1) })
		t.Run("TCP", func(t *testing.T) { wantTrueOutcomes(t, startNodes(t, 3), fullRounds) })
	}
}

// withoutToken makes the client ignore the addresses that the nodes announce.
const withoutToken = "updateURIsSupported=false"

// With these options the client can report a rollback of a committed transaction, and nothing worse.
func TestAnyURLCommitsWhollyAndReportsFalseRollbacks(t *testing.T) {
	t.Parallel()
	all := []string{
		withoutToken, "randomize=true", "backup=true", "trackMessages=true",
		"jms.alwaysSyncSend=true&jms.sendAcksAsync=false", "jms.prefetchPolicy.all=0", "jms.transactedIndividualAck=true",
	}
	s := startNodes(t, 3)
	eachClient(t, func(t *testing.T, client string) {
		for _, options := range testkit.ByForm(all[:1], all) {
			t.Run(options, func(t *testing.T) {
				a := s.start(t, client)
				for _, kind := range testkit.Count([]string{send}, []string{send, transfer, onePhase}, kinds) {
					a.wantOnlyFalseRollbacks(options, kind)
				}
			})
		}
	})
}

func (a application) wantOnlyFalseRollbacks(options, kind string) {
	before := a.site.warnings()
	found := a.cutEverywhere(options, kind, 1)
	var allowed faults
	switch kind {
	case send:
		allowed.FalseRollbacks = found.FalseRollbacks
		allowed.Doubled = min(found.Doubled, found.FalseRollbacks) // by the application's own retry
	case transfer:
		allowed.FalseRollbacks = found.FalseRollbacks
	case onePhase:
		allowed.UnknownCommits = found.UnknownCommits
		allowed.UnknownRollbacks = found.UnknownRollbacks
	}
	if found != allowed {
		a.t.Errorf("%s, %s: %+v", options, kind, found)
	}
	// One cut drops a login. If the client had no token there and shows one next, no node can know of its rollback.
	unnoticed := 1
	if options == withoutToken {
		unnoticed = 0
	}
	if warned := a.site.warnings() - before; warned+unnoticed < found.FalseRollbacks {
		a.t.Errorf("%s, %s: %d false rollbacks, but %d events", options, kind, found.FalseRollbacks, warned)
	}
	if options == withoutToken && kind == send && found.Doubled == 0 {
		a.t.Error("the audit finds no fault, although the client cannot learn any outcome")
	}
}

// warnings counts the events that say that a client may have been told a false rollback.
func (s *site) warnings() (n int) {
	for _, node := range s.cluster.Nodes {
		n += node.CountInLog("transaction.unanswered")
	}
	return n
}

// This test gives the figures for comparison, and shows that the cuts hit the weak spots of the protocol.
func TestClassicMisleadsItsClientUnderTheSameCuts(t *testing.T) {
	testkit.LongOnly(t)
	s := startClassic(t)
	eachClient(t, func(t *testing.T, client string) {
		a := s.start(t, client)
		for _, kind := range []string{send, transfer} {
			a.cutUntilMisled(kind)
		}
	})
}

// cutUntilMisled repeats the cuts until they have caused a false rollback and a doubled job, which depends on timing.
func (a application) cutUntilMisled(kind string) {
	a.t.Helper()
	const maxRounds = 35
	var falseRollbacks, doubled int
	for rounds := 0; falseRollbacks == 0 || doubled == 0; rounds += fullRounds {
		if rounds >= maxRounds {
			a.t.Errorf("%s: %d false rollbacks and %d doubled jobs in %d rounds, want some of each",
				kind, falseRollbacks, doubled, rounds)
			return
		}
		found := a.cutEverywhere(inOrder, kind, fullRounds)
		falseRollbacks += found.FalseRollbacks
		doubled += found.Doubled
	}
}
