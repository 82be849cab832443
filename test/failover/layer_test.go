package failover

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/test/cluster"
)

// patient keeps a program on a node that is jammed or slow, so that only the test causes failovers.
const patient = "failover.nested.amqp.idleTimeout=120000"

// gateway returns the node that a program connected to last.
func (w *world) gateway(r *remote) *cluster.Node {
	w.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	var last *cluster.Node
	for _, event := range r.events {
		for _, n := range w.Nodes {
			connects := strings.HasPrefix(event, "established") || strings.HasPrefix(event, "restored")
			if connects && strings.Contains(event, w.front(n).Addr+"?") {
				last = n
			}
		}
	}
	if last == nil {
		w.t.Fatalf("no connection among the events %q", r.events)
	}
	return last
}

// connections counts the connections that clients have made to all nodes.
func (w *world) connections() (n int) {
	for _, front := range w.fronts {
		n += front.Came()
	}
	return n
}

// TestLayerKeepsOrderAndFlagsUnderKills kills the node of a consumer that has the default prefetch. Rounds.java makes
// the checks, and varies what the application does next.
func TestLayerKeepsOrderAndFlagsUnderKills(t *testing.T) {
	t.Parallel()
	kills := 3
	if os.Getenv("ONCEMQ_LONG") != "" {
		kills = 50
	}
	w := newWorld(t)
	r := layered(t, w.uri(w.Leader(), patient))
	r.await("established", 1)
	rollbacks := 0
	for i := range kills {
		victim := w.gateway(r)
		round := r.start("tx", "round", i)
		w.until("the program asks for the kill", func() bool { return r.happened("kill-now") > i || !round.under() })
		victim.Kill()
		n, err := strconv.Atoi(round.ok()[0])
		if err != nil {
			t.Fatal(err)
		}
		rollbacks += n
		r.await("restored", i+1)
		w.revive(victim)
	}
	if n := r.happened("exception"); n > 0 {
		t.Errorf("the ExceptionListener was called %d times", n)
	}
	t.Logf("%d kills, %d failovers, %d messages, %d rollbacks: no wrong order, wrong flag or stall",
		kills, r.happened("restored"), kills*200, rollbacks)
	r.leaves()
}

// TestLayerFailsOver runs its cases one after the other on one cluster.
func TestLayerFailsOver(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *world, *cluster.Node)
	}{
		{"a commit needs no second connection", commitUsesOwnConnection},
		{"rollback reports a committed transaction", rollbackReportsCommit},
		{"a stopping node does not call the ExceptionListener", stopIsSilent},
		{"a commit leaves a frozen node", commitLeavesFrozenNode},
	} {
		if !t.Run(test.name, func(t *testing.T) { test.run(t, w, w.follower()) }) {
			return
		}
	}
}

// loseReply starts a commit that sends the first message of a queue, and returns once it has taken effect. The node's
// answers are held back from then on.
func loseReply(w *world, r *remote, gateway *cluster.Node, queue string) *call {
	r.do("tx", "send", "warm-up", "token")
	r.do("tx", "commit")
	r.do("tx", "send", queue, "once")
	w.front(gateway).Set(false, cluster.Conditions{Jam: true})
	commit := r.start("tx", "commit")
	w.holds(w.other(gateway), queue, 1)
	return commit
}

func commitUsesOwnConnection(t *testing.T, w *world, gateway *cluster.Node) {
	before := w.connections()
	r := layered(t, w.uri(gateway, patient))
	r.do("tx", "session", "transacted")
	commit := loseReply(w, r, gateway, "own")
	w.front(gateway).Cut()
	w.front(gateway).Set(false, cluster.Conditions{})
	commit.ok()
	if n := w.connections() - before; n != 2 {
		t.Errorf("the program made %d connections, want the first and one for the failover", n)
	}
	r.leaves()
}

func rollbackReportsCommit(t *testing.T, w *world, gateway *cluster.Node) {
	r := layered(t, w.uri(gateway, patient))
	r.do("tx", "session", "transacted")
	r.do("tx", "receive", "committed", 0)
	r.do("tx", "send", "warm-up", "token")
	r.do("tx", "commit")
	r.do("main", "outcome-timeout", 300)
	commit := loseReply(w, r, gateway, "committed")
	for _, front := range w.fronts {
		front.Refuse(front != w.front(gateway))
	}
	w.front(gateway).Refuse(true) // last, or the client could reach another node in between
	commit.wait()
	if commit.class != "TransactionOutcomeUnknownException" || !strings.Contains(commit.message, "127.0.0.1") {
		t.Fatalf("got %s %q, want an unknown outcome that names the nodes and their errors", commit.class, commit.message)
	}
	w.front(gateway).Set(false, cluster.Conditions{})
	for _, front := range w.fronts {
		front.Refuse(false)
	}
	r.do("main", "outcome-timeout", patience.Milliseconds())
	if got := r.start("tx", "rollback").wait(); got.class != "TransactionCommittedException" {
		t.Fatalf("rollback: got %q, want TransactionCommittedException", got.message)
	}
	// The consumer still works. The message may have been on its way to it when the connection was lost.
	if got := r.do("tx", "receive", "committed", patience.Milliseconds()/2); len(got) == 0 || got[0] != "once" {
		t.Fatalf("got %q after the rollback", got)
	}
	r.do("tx", "commit")
	r.leaves()
}

// stopIsSilent has plain Qpid JMS beside the layer, to show that there is something to report.
func stopIsSilent(t *testing.T, w *world, gateway *cluster.Node) {
	plain, layer := connected(t, w.uri(gateway)), layered(t, w.uri(gateway, patient))
	for _, r := range []*remote{plain, layer} {
		r.do("tx", "session", "transacted")
		r.do("tx", "send", "silent", "attaching")
	}
	w.front(gateway).Set(true, cluster.Conditions{Jam: true})
	for _, r := range []*remote{plain, layer} {
		r.do("tx", "send", "silent", "unanswered")
	}
	gateway.Signal(syscall.SIGTERM)
	gateway.Wait()
	w.front(gateway).Set(true, cluster.Conditions{})
	plain.await("exception", 1)
	for _, r := range []*remote{plain, layer} {
		r.await("restored", 1) // comes from the same thread as the ExceptionListener's calls, and after them
		r.start("tx", "commit").rolledBack()
		r.leaves()
	}
	if n := layer.happened("exception"); n > 0 {
		t.Errorf("the ExceptionListener was called %d times", n)
	}
	w.revive(gateway)
}

// commitLeavesFrozenNode fails with Qpid's defaults, which wait for longer than the test's patience.
func commitLeavesFrozenNode(t *testing.T, w *world, gateway *cluster.Node) {
	// The list of nodes that the broker advertises makes Qpid JMS try the frozen node first.
	r := layered(t, "failover:(amqp://"+w.front(gateway).Addr+")")
	r.do("tx", "session", "transacted")
	r.do("tx", "send", "frozen", "first")
	r.do("tx", "commit")
	r.do("tx", "send", "frozen", "second")
	before := w.front(gateway).Came()
	gateway.Signal(syscall.SIGSTOP)
	defer gateway.Signal(syscall.SIGCONT)
	r.start("tx", "commit").rolledBack()
	if w.front(gateway).Came() > before {
		t.Error("the program connected to the frozen node again")
	}
	r.do("tx", "send", "frozen", "second")
	r.do("tx", "commit")
	w.holds(w.other(gateway), "frozen", 2)
	r.leaves()
}
