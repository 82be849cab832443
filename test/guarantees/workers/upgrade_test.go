package workers

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// beforeRetryTimes is the last release whose nodes would only store a retry time.
const beforeRetryTimes = "06310606"

func TestWorkerWaitsByItselfUntilTheClusterIsFinalized(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	old := oldversions.Binary(t, beforeRetryTimes)
	for _, c := range []*client{goClient, pythonClient, nodeClient, jmsFactory("jms", "false", beyond)} {
		t.Run(c.name, func(t *testing.T) {
			s := &site{Cluster: cluster.StartWith(t, localcluster.Config{Binary: old, Dir: t.TempDir(), Nodes: 1})}
			node := s.Nodes[0]
			s.tcp = []string{node.AMQP}
			r := newRun(t, newDrivers(t, c), s, "upgrade")
			r.maxFailures(2) // the old node counts one for a JMS rollback
			r.order(2)
			w := r.start()
			w.waitsAsTold(1).succeed()
			w.drain()
			w.stop()

			node.Stop(syscall.SIGTERM)
			node.SetBinary(must(cluster.Build()))
			node.StartAndWait()
			r.maxFailures(1)
			r.order(2)
			w = r.start()
			w.waitsAsTold(3).succeed()
			w.drain()

			cluster.CLI(t, node.Admin, "", "cluster", "finalize")
			w.passesPostponedOrder()
			for _, fault := range r.finish() {
				t.Error(fault)
			}
		})
	}
}

// namedBinary builds a release as its packages were built, so that its nodes name their version.
func namedBinary(commit, version string) string {
	src := must(oldversions.Export(commit))
	return must(oldversions.Cached(commit, "oncemq-"+version, func(path string) error {
		build := exec.Command("go", "build", "-C", src, "-trimpath", "-buildvcs=false",
			"-ldflags=-s -X main.version="+version, "-o", path, "./cmd/oncemq")
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	}))
}

func TestWorkerRefusesANodeThatIsTooOld(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	unnamed, old := oldversions.Binary(t, beforeRetryTimes), namedBinary(beforeRetryTimes, "v0.8.0")
	recent := []string{namedBinary("3517cc2a", "v0.9.0"), namedBinary("b4ad783e", "v0.10.0")}
	for _, c := range []*client{goClient, pythonClient, nodeClient, jmsFactory("jms", "false", beyond)} {
		t.Run(c.name, func(t *testing.T) {
			s := &site{Cluster: cluster.StartWith(t, localcluster.Config{Binary: unnamed, Dir: t.TempDir(), Nodes: 1})}
			node := s.Nodes[0]
			s.tcp = []string{node.AMQP}
			restart := func(binary string) {
				node.Stop(syscall.SIGTERM)
				node.SetBinary(binary)
				node.StartAndWait()
			}
			r := newRun(t, newDrivers(t, c), s, "old")
			restart(old)
			r.start().wantRefusal(`runs OncemQ.v0\.8\.0: upgrade .* v0\.9\.0 or later`)

			for _, binary := range recent {
				restart(binary)
				r.order(1)
				w := r.start()
				w.drain()
				w.stop()
			}
			for _, fault := range r.finish() {
				t.Error(fault)
			}
		})
	}
}
