package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestStrayNodeHaltsAndJoinsOnceItIsEmpty(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := listedNodes(t, 3)
	startListed(t, n...)
	for _, x := range n {
		x.awaitReadyz(t, "status 200")
	}
	stray := n[2]
	stray.loseVolume(t)
	own := initCluster(t, stray.Data).Cluster
	startListed(t, stray)
	stray.awaitReadyz(t, "belongs to another cluster than mq0, mq1")
	if conn, err := net.Dial("tcp", stray.Listen); err == nil {
		t.Errorf("the stray node lets a client in (closing: %v)", conn.Close())
	}
	if got := stray.call(t, "PUT", "/api/v1/queues/q"); !strings.HasPrefix(got, "status 503") || stray.cluster(t) != own {
		t.Errorf("the stray node has lost its data, or takes a change: %s", got)
	}
	check := func(want string) {
		n[0].await(t, "/api/v1/checks/cluster", func(s string) bool { return strings.Contains(s, want) })
	}
	check("mq2 belongs to another cluster")
	n[0].awaitReadyz(t, "status 200")

	for _, x := range n[:2] {
		testkit.Must(t, os.Rename(fileWith(t, strings.ToUpper(clusterSecret)), x.ClusterSecretFile))
	}
	check("mq2 has another cluster secret")
	stray.loseVolume(t)
	stray.ClusterSecretFile = n[0].ClusterSecretFile
	startListed(t, stray)
	stray.awaitReadyz(t, "status 200")
	if got := stray.call(t, "GET", "/api/v1/cluster"); strings.Contains(got, `"learner"`) {
		t.Errorf("the replacement is ready before it votes: %s", got)
	}
}

func TestClustersWithDifferentSecretsHaltAlsoAfterARestart(t *testing.T) {
	t.Parallel()
	n := listedNodes(t, 3)[:2]
	n[1].ClusterSecretFile = fileWith(t, strings.ToUpper(clusterSecret))
	for _, x := range n {
		initCluster(t, x.Data)
	}
	startListed(t, n...)
	for _, x := range n {
		x.awaitReadyz(t, "give all nodes the same cluster secret")
	}
	n[0].stop()
	n[1].loseVolume(t)
	startListed(t, n[0])
	n[0].awaitReadyz(t, "belongs to another cluster than mq1")

	startListed(t, n[1])
	n[0].awaitReadyz(t, "status 200")
	n[0].stop()
	if _, err := os.Stat(filepath.Join(n[0].Data, haltMarker)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the halt is still stored: %v", err)
	}
}

func TestUnreadableHaltIsRefused(t *testing.T) {
	t.Parallel()
	x := listedNodes(t, 3)[0]
	initCluster(t, x.Data)
	testkit.Must(t, os.WriteFile(filepath.Join(x.Data, haltMarker), []byte("{}"), 0o600))
	_, checked := Check(t.Context(), x.Serve, slog.New(slog.DiscardHandler))
	for _, err := range []error{checked, <-x.serveUntilFailure(t)} {
		if err == nil || !strings.Contains(err.Error(), "HALTED is unreadable") {
			t.Error(err)
		}
	}
}

func TestWaitingNodeExitsWhenItsVolumeAppears(t *testing.T) {
	t.Parallel()
	x, volume := listedNodes(t, 3)[0], filepath.Join(t.TempDir(), "volume")
	initCluster(t, volume)
	ended := x.serveUntilFailure(t)
	x.awaitReadyz(t, "does not answer")
	testkit.Must(t, os.Rename(volume, x.Data))
	if err := <-ended; !errors.Is(err, errSwapped) {
		t.Error(err)
	}
}

func TestRunningNodeFailsWhenItsDirectoryIsSwapped(t *testing.T) {
	t.Parallel()
	x := listedNodes(t, 3)[0]
	x.Forming = config.Forming{}
	first, other := t.TempDir(), t.TempDir()
	initCluster(t, first)
	testkit.Must(t, os.Symlink(first, x.Data))
	entries, err := os.ReadDir(first)
	testkit.Must(t, err)
	for _, e := range entries { // the node's files stay reachable, because this process does not end
		testkit.Must(t, os.Symlink(filepath.Join(first, e.Name()), filepath.Join(other, e.Name())))
	}
	ended := x.serveUntilFailure(t)
	x.awaitReadyz(t, "status 200")
	testkit.Must(t, os.Symlink(other, x.Data+".next"))
	testkit.Must(t, os.Rename(x.Data+".next", x.Data))
	if err := <-ended; !errors.Is(err, errSwapped) {
		t.Error(err)
	}
}

func TestDataWithoutCertificatesIsRefusedBesideOtherMembers(t *testing.T) {
	t.Parallel()
	x := listedNodes(t, 3)[0]
	initCluster(t, x.Data)
	testkit.Must(t, os.RemoveAll(filepath.Join(x.Data, pkiName)))
	if err := <-x.serveUntilFailure(t); !errors.Is(err, config.ErrUsage) {
		t.Error(err)
	}
}

// serveUntilFailure starts the node. The channel gets its first fatal error, or the result of Serve.
func (x *listedNode) serveUntilFailure(t *testing.T) <-chan error {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	failed, ended := make(chan error, 4), make(chan struct{})
	x.log = new(logBuffer)
	go func() {
		defer close(ended)
		failed <- Serve(ctx, Options{
			Config: x.Serve, Ready: io.Discard, Logger: slog.New(slog.NewTextHandler(x.log, nil)),
			Fatal: func(err error) { failed <- err },
		})
	}()
	x.stop = func() {
		cancel()
		<-ended
	}
	t.Cleanup(x.stop)
	return failed
}
