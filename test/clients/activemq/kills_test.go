package activemq

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Six sessions share the connection. Each kill is aimed at one commit, and hits the other sessions wherever they are.
func TestOutcomesAreTrueUnderKills(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	eachClient(t, func(t *testing.T, client string) {
		a := startNodes(t, 3).start(t, client)
		a.open(inOrder, plainSend, send, send, transfer, transfer, twoPhase)
		kills := testkit.ByNight(6, 50)
		for i := range kills {
			a.killDuringCommit(i)
		}
		found := a.audit()
		t.Logf("%d kills: %+v", kills, found)
		if found != (faults{}) {
			t.Fail()
		}
	})
}

// killDuringCommit kills the client's node or the leader. The work must go on before that node is back.
func (a application) killDuringCommit(round int) {
	stages := []struct {
		fate   fate
		leader bool
	}{
		{replyLost, false}, {replyLost, true}, {untouched, false}, {passed, true}, {dropped, false}, {untouched, true},
	}
	stage := stages[round%len(stages)]
	leader := a.site.cluster.Leader()
	killed := make(chan *cluster.Node, 1)
	kill := func(node int) {
		victim := a.site.cluster.Nodes[node]
		if stage.leader {
			victim = leader
		}
		victim.Signal(syscall.SIGKILL)
		killed <- victim
	}
	a.work(10, cut{
		name:  fmt.Sprint("kill ", round),
		traps: []trap{{at: frame.IsCommit, fate: stage.fate, skip: round % 23, act: kill}},
	})
	select {
	case victim := <-killed:
		victim.Wait()
		victim.StartAndWait()
	case <-time.After(testkit.Patience):
		a.t.Fatalf("kill %d: the connection ended before the commit's reply", round)
	}
}
