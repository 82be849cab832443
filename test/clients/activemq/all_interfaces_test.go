package activemq

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The nodes advertise nothing, as after a move from ActiveMQ's stock configuration. No relay can then aim a kill at a
// commit, so eight sessions keep commits in flight.
func TestOutcomesAreTrueOnNodesThatListenOnAllInterfaces(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	if rerunInOwnNetwork(t) {
		return
	}
	const password = "the-password-of-the-shop"
	kills := testkit.ByNight(4, 30)
	eachClient(t, func(t *testing.T, client string) {
		dir := t.TempDir()
		first := startOn(t, dir, "127.0.0.1")
		cluster.CLI(t, first.cluster.Leader().Admin, password, "user", "add", "shop", "--role", "client",
			"--password-file", "-")
		first.cluster.StopAll(syscall.SIGTERM)

		s := startOn(t, dir, "0.0.0.0", "--dev=false", "--insecure-plaintext", "--sasl-plain")
		a := s.start(t, client)
		a.open(inOrder+"&jms.userName=shop&jms.password="+password, send, send, send, send, send, send, send, transfer)
		for i := range kills {
			a.Ask(fmt.Sprint("keep working kill ", i), "done")
			victim := s.nodeWithClient(t)
			victim.Kill()
			a.Ask("rest", "done")
			victim.StartAndWait()
		}
		found := a.audit()
		t.Logf("%d kills: %+v", kills, found)
		if found != (faults{}) {
			t.Fail()
		}
	})
}

// rerunInOwnNetwork runs the test in a network namespace that has only loopback, and returns true. There, it returns
// false.
func rerunInOwnNetwork(t *testing.T) bool {
	const inside = "ONCEMQ_TEST_OWN_NETWORK"
	if os.Getenv(inside) != "" {
		return false
	}
	cmd := exec.Command("unshare", "--map-root-user", "--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh",
		os.Args[0], "-test.v", "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), inside+"=1", "ONCEMQ="+cluster.Binary(t))
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	must(t, err)
	return true
}

func clientPort(node int) int { return 5680 + node }

// startOn starts three nodes whose client listeners are on host. Their ports are fixed, so it needs its own network.
func startOn(t *testing.T, dir, host string, flags ...string) *site {
	s := new(site)
	s.cluster = cluster.StartWith(t, localcluster.Config{
		Dir: dir, Nodes: 3, Flags: flags,
		Network: func(n *localcluster.Node, _ []*localcluster.Node) []string {
			n.AMQP = fmt.Sprint("127.0.0.1:", clientPort(n.ID))
			s.urls = append(s.urls, "tcp://"+n.AMQP)
			return []string{
				"--node", strconv.Itoa(n.ID), "--listen", fmt.Sprint(host, ":", clientPort(n.ID)),
				"--peers", "1=127.0.0.1:5691,2=127.0.0.1:5692,3=127.0.0.1:5693",
			}
		},
	})
	return s
}

// nodeWithClient returns the node of startOn that has the only client.
func (s *site) nodeWithClient(t *testing.T) (found *cluster.Node) {
	s.cluster.Await("the client's connection", func() bool {
		sockets, err := exec.Command("ss", "--tcp", "--numeric", "state", "established").Output()
		must(t, err)
		for _, n := range s.cluster.Nodes {
			if strings.Contains(string(sockets), fmt.Sprintf(":%d ", clientPort(n.ID))) {
				found = n
			}
		}
		return found != nil
	})
	return found
}
