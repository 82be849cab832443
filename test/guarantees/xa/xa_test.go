package xa

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The cases share one cluster, and a JVM for each client. A client's cases all run at once, because most of their
// time is its pause before it reconnects. In the fast form that cluster is a single node: on a busy machine three
// nodes can lose their majority, which ends every open branch.
func TestXAThroughStockClients(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, testkit.ByForm(1, 3))
	cases := map[string]func(*xaCase){
		"recovery on another node":   recoveryOnAnotherNode,
		"rollback redelivers":        rollbackRedelivers,
		"suspend and resume":         suspendAndResume,
		"join":                       join,
		"work outlives its session":  workOutlivesItsSession,
		"failed branch":              failedBranch,
		"heuristic outcomes":         heuristicOutcomes,
		"time-out":                   timeOut,
		"work outside a branch":      workOutsideABranch,
		"failover during the branch": failoverDuringTheBranch,
		"abandoned branch":           abandonedBranch,
		"same manager":               sameManagerAfterAFailover,
	}
	maps.Copy(cases, lostPackets())
	for _, client := range append(clients.Pick(clients.OpenMQ, clients.HornetQ, clients.Artemis, clients.ActiveMQ),
		clients.WithoutGreeting()...) {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			s := startShell(t, client)
			var running sync.WaitGroup
			for name, run := range cases {
				running.Go(func() {
					t.Run(name, func(t *testing.T) { run(&xaCase{t, s, c, fmt.Sprint("c", numbers.Add(1), "_")}) })
				})
			}
			running.Wait()
		})
	}
}

func recoveryOnAnotherNode(r *xaCase) {
	r.cluster = cluster.Start(r.T, 3)
	s := r.node(0)
	s.fill("a", "b")
	s.do("start @1", "receive @in = a", "send @out x", "end @1", "start @2", "receive @in = b", "send @out y", "end @2",
		"prepare @2", "prepare @1", "disconnect")
	r.wantDepths(2, 0)
	other := r.node(1)
	other.do("recover @ = [1,2]", "commit @1", "commit @1", "rollback @2", "recover @ = []")
	r.wantDepths(1, 1)
	other.do("start @3", "receive @in = b*", "receive @out = x", "end @3", "commit @3 one-phase")
	r.wantDepths(0, 0)
}

func rollbackRedelivers(r *xaCase) {
	s := r.node(0)
	s.fill("a", "b")
	s.do("start @1", "receive @in = a", "send @out x", "end @1", "rollback @1",
		"start @2", "receive @in = a*", "receive @in = b", "end @2", "prepare @2", "commit @2")
	r.wantDepths(0, 0)
}

func suspendAndResume(r *xaCase) {
	s := r.node(0)
	s.do("start @1", "send @out x", "end @1 suspend")
	if !r.openMQ() { // its client allows one branch on a session
		s.do("start @2", "send @out y", "end @2", "rollback @2")
	}
	s.do("start @1 resume", "send @out z", "end @1 suspend", "end @1", "commit @1 one-phase")
	r.wantDepths(0, 2)
}

func join(r *xaCase) {
	first := r.node(0)
	first.fill("a")
	second, third := first.beside(), r.node(0)
	first.do("start @1")
	second.do("start @1 join", "send @out x", "end @1")
	third.do("start @1 join", "receive @in = a", "send @out y", "end @1")
	first.do("send @out z", "end @1", "prepare @1")
	r.wantDepths(1, 0)
	first.do("commit @1")
	r.wantDepths(0, 3)
}

func workOutlivesItsSession(r *xaCase) {
	s := r.node(0)
	s.fill("a")
	other := s.beside()
	s.do("start @1", "receive @in = a", "send @out x", "end @1", "close")
	other.do("prepare @1", "commit @1")
	r.wantDepths(0, 1)
}

func failedBranch(r *xaCase) {
	if r.activeMQ() {
		r.Skip("this client does not send TMFAIL")
	}
	s := r.node(0)
	s.fill("a")
	s.do("start @1", "receive @in = a", "send @out x", "end @1 fail", "prepare @1 = xa 100", "recover @ = []")
	r.wantDepths(1, 0)
}

func heuristicOutcomes(r *xaCase) {
	s := r.node(1)
	for name, verb := range map[string]string{"1": "commit", "2": "rollback"} {
		s.do("start @"+name, "send @out x", "end @"+name, "prepare @"+name)
		xid := "xa:7:" + r.prefix + name + ":0x00ff"
		if list := r.tx("ls"); !strings.Contains(list, xid) {
			r.Fatalf("%s is missing from:\n%s", xid, list)
		}
		r.tx(verb, xid, "--yes")
	}
	r.wantDepths(0, 1)
	switch {
	case r.hidesRollbacks():
		s.do("recover @ = []", "commit @1", "commit @2 = xa -7")
	case r.openMQ():
		s.do("recover @ = []", "commit @1", "commit @2 = xa 100")
	default:
		s.do("recover @ = [1,2]", "rollback @1 = xa 7", "commit @2 = xa 6", "forget @1", "recover @ = [2]")
	}
	if list := r.tx("ls"); strings.Contains(list, r.prefix+"1") || !strings.Contains(list, r.prefix+"2") {
		r.Fatalf("only the outcome that is not forgotten should be listed:\n%s", list)
	}
	r.tx("forget", "xa:7:"+r.prefix+"2:0x00ff", "--yes")
	if r.openMQ() {
		// This client reports success for any error if it has no record of the branch.
		s.do("commit @2 = xa -7", "commit @never = xa -7")
	} else {
		s.do("recover @ = []", "commit @2 = xa 6", "commit @never = xa -4")
	}
}

func timeOut(r *xaCase) {
	if r.openMQ() || r.activeMQ() {
		r.Skip("this client does not send its time-out")
	}
	s := r.node(0)
	s.do("timeout 1", "start @1")
	s.ask("send @out x") // the time can be over at any step from here on
	testkit.Await(r, "the branch times out", func() bool {
		s.ask("end @1")
		return s.ask("start @1 join") != "ok"
	})
	s.do("prepare @1 = xa 106")
	r.wantDepths(0, 0)
}

func workOutsideABranch(r *xaCase) {
	if r.activeMQ() {
		r.Skip("this client refuses it")
	}
	s := r.node(0)
	s.do("send @in a", "start @1", "receive @in = a", "end @1", "commit @1 one-phase")
	r.wantDepths(0, 0)
}
