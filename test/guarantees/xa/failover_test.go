package xa

import (
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// proxied returns a session that connects through a proxy, with the message "a" in @in.
func proxied(r *xaCase) (session, *faultproxy.Proxy) {
	proxy := cluster.NewProxy(r.T, r.address(2))
	s := r.connect(proxy.Addr)
	s.fill("a")
	return s, proxy
}

// Work that follows the failover must neither take effect by itself, nor commit without the work before it.
func failoverDuringTheBranch(r *xaCase) {
	s, proxy := proxied(r)
	s.do("start @1", "receive @in = a", "send @out x")
	proxy.Cut()
	s.ask("recover @") // it returns once the client has noticed the cut
	s.ask("send @out y")
	if s.ask("end @1") == "ok" {
		if got := s.ask("prepare @1"); got == "ok" {
			r.Fatal("the branch was prepared")
		}
	}
	s.ask("rollback @1")
	r.wantDepths(1, 0)
	s.do("start @2", "receive @in = a*", "send @out z", "end @2", "commit @2 one-phase")
	r.wantDepths(0, 1)
}

// If a branch fails at its end and gets no rollback, ActiveMQ's client never acknowledges on that consumer again.
func abandonedBranch(r *xaCase) {
	if !r.activeMQ() {
		r.Skip("this client goes on acknowledging")
	}
	s, proxy := proxied(r)
	s.do("start @1", "receive @in = a")
	proxy.Cut()
	s.ask("recover @") // it returns once the client has noticed the cut
	s.do("end @1 = xa -7")
	s.do("start @2", "receive @in = a*", "send @out x", "end @2", "prepare @2 = xa 100")
	s.do("start @3", "end @3", "prepare @3 = xa 100")
	r.wantDepths(1, 0)
	// The acknowledgement of a second consumer does not excuse the first.
	healthy := r.node(0)
	healthy.do("start @4", "send @second b", "end @4", "commit @4 one-phase")
	s.do("start @5", "receive @second = b", "send @out y", "end @5", "prepare @5 = xa 100")
}

// lostPackets returns a case for each request and each reply of a decision, which cuts the connection there.
func lostPackets() map[string]func(*xaCase) {
	cases := map[string]func(*xaCase){}
	directions := map[string]faultproxy.Direction{"request": faultproxy.ToServer, "reply": faultproxy.ToClient}
	for _, step := range []string{"prepare", "commit", "commit one-phase"} {
		for packet, dir := range directions {
			cases[fmt.Sprint("lost ", packet, " of ", step)] = func(r *xaCase) { losePacket(r, step, dir, false) }
			if step == "commit one-phase" {
				cases[fmt.Sprint("lost second ", packet, " of ", step)] = func(r *xaCase) { losePacket(r, step, dir, true) }
			}
		}
	}
	return cases
}

// losePacket cuts the connection in the first or the second packet that a step sends in one direction.
func losePacket(r *xaCase, step string, dir faultproxy.Direction, second bool) {
	if second && !r.openMQ() {
		r.Skip("this client commits with one packet")
	}
	s, proxy := proxied(r)
	verb, option, _ := strings.Cut(step, " ")
	pass := 0
	if second {
		s.do("start @0", "end @0")
		proxy.Arm(dir, 1<<30, nil)
		s.do("commit @0 one-phase")
		_, up, down := proxy.Disarm()
		pass = map[bool]int{true: up, false: down}[dir == faultproxy.ToServer] - 1
	}
	s.do("start @1", "receive @in = a", "send @out x", "end @1")
	if step == "commit" {
		s.do("prepare @1")
	}
	proxy.Arm(dir, pass, nil)
	result := s.ask(strings.TrimSpace(verb + " @1 " + option))
	if armed, _, _ := proxy.Disarm(); armed {
		r.Fatal("the connection was not cut")
	}
	r.Logf("%s: the application sees %q", r.Name(), result)
	if committed := resolve(r, step, result); committed {
		r.wantDepths(0, 1)
	} else {
		r.wantDepths(1, 0)
	}
}

// resolve goes on from a step's result as a transaction manager would, on another node, and reports whether the branch
// has committed as far as the manager can tell.
func resolve(r *xaCase, step, result string) (committed bool) {
	s := r.node(0)
	switch {
	case result == "ok" && step != "prepare":
		return true
	case result == "ok":
		s.do("recover @ = [1]", "commit @1")
		return true
	case step == "commit":
		if strings.HasPrefix(result, "xa 10") {
			r.Fatalf("a prepared branch was reported as rolled back: %s", result)
		}
		s.do("commit @1")
		return true
	case strings.HasPrefix(result, "xa 10"), result == "xa -4": // XA_RB*, XAER_NOTA
		s.do("recover @ = []")
		return false
	case r.openMQ() && !r.hidesRollbacks():
		r.Fatalf("the outcome is unknown: %s", result)
	case step == "prepare":
		s.ask("rollback @1")
		s.do("recover @ = []")
		return false
	}
	return s.ask("commit @1 one-phase") == "ok"
}

// A transaction manager joins two resources for which isSameRM is true, but only one node knows an open branch.
func sameManagerAfterAFailover(r *xaCase) {
	if !strings.HasPrefix(r.client, "artemis") {
		r.Skip("this client never calls two connections the same")
	}
	r.cluster = cluster.Start(r.T, 3)
	s, first := r.node(0), r.cluster.Nodes[0]
	s.do("same " + r.node(0).name + " = true")
	first.Kill()
	testkit.Await(r, "the client has failed over", func() bool { return s.ask("recover @") == "[]" })
	first.StartAndWait()
	for i := range r.cluster.Nodes {
		other := r.node(i)
		same := s.ask("same " + other.name)
		r.Logf("the same as a connection to node %d: %s", i+1, same)
		if same == "true" {
			s.do("start @1")
			other.do("start @1 join", "end @1")
			s.do("end @1", "rollback @1")
		}
	}
}
