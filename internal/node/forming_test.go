package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	clusterSecret = "0123456789abcdef0123456789abcdef"
	firstPassword = "the first password"
)

// listedNode is a node that is started with the setting members.
type listedNode struct {
	config.Serve
	sources config.Sources // only for what the node reads again
	log     *logBuffer
	stop    func()
}

// listedNodes returns the settings of n nodes, of which each lists the first three, or all if it is not among those.
func listedNodes(t *testing.T, n int) (nodes []*listedNode) {
	t.Helper()
	addrs, err := localcluster.FreeAddrs(3 * n)
	if err != nil {
		t.Fatal(err)
	}
	var members []config.Member
	for i := range n {
		members = append(members, config.Member{Name: fmt.Sprint("mq", i), Peer: addrs[i]})
	}
	for i, m := range members {
		x := &listedNode{Serve: config.Serve{
			Data: filepath.Join(t.TempDir(), "data"), Listen: addrs[n+i], Admin: addrs[2*n+i], PeerListen: m.Peer,
			Advertised: config.Advertised{Name: m.Name, Peer: m.Peer}, Sizes: config.Sizes{DiskReserve: 27 << 20},
			Forming: config.Forming{
				Members: members, ClusterSecretFile: fileWith(t, clusterSecret), AdminPasswordFile: fileWith(t, firstPassword),
			},
		}}
		nodes = append(nodes, x)
		if i < 3 {
			x.Members = members[:3]
		}
	}
	return nodes
}

func fileWith(t *testing.T, line string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(line+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func startListed(t *testing.T, nodes ...*listedNode) {
	for _, x := range nodes {
		ctx, cancel := context.WithCancel(context.Background())
		ended, log := make(chan error, 1), new(logBuffer)
		values, err := x.sources.Load()
		testkit.Must(t, err)
		opts := Options{
			Sources: x.sources, Values: values,
			Config: x.Serve, Version: "test", Ready: io.Discard, Logger: slog.New(slog.NewTextHandler(log, nil)),
			Fatal: func(err error) { t.Errorf("%s: fatal: %v", x.Name, err) },
		}
		go func() { ended <- Serve(ctx, opts) }()
		x.log, x.stop = log, sync.OnceFunc(func() {
			cancel()
			if err := <-ended; err != nil || log.has(clusterSecret) || log.has(firstPassword) {
				t.Errorf("%s has failed, or has logged a secret: %v", x.Name, err)
			}
		})
		t.Cleanup(x.stop)
	}
}

// loseVolume stops the node and deletes its directory.
func (x *listedNode) loseVolume(t *testing.T) {
	t.Helper()
	x.stop()
	if err := os.RemoveAll(x.Data); err != nil {
		t.Fatal(err)
	}
}

// call returns the status code and the body of a response from the node's admin listener, or the error.
func (x *listedNode) call(t *testing.T, method, path string) string {
	request, _ := http.NewRequestWithContext(t.Context(), method, "http://"+x.Admin+path, nil)
	token, _ := os.ReadFile(filepath.Join(x.Data, "admin.token"))
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprintf("status %d %s", response.StatusCode, body)
}

func (x *listedNode) await(t *testing.T, path string, ok func(string) bool) {
	t.Helper()
	if !testkit.Eventually(func() bool { return ok(x.call(t, "GET", path)) }) {
		x.stop()
		t.Fatalf("%s: no expected answer to %s:\n%s", x.Name, path, x.log.text.String())
	}
}

func (x *listedNode) awaitReadyz(t *testing.T, text string) {
	t.Helper()
	x.await(t, "/readyz", func(s string) bool { return strings.Contains(s, text) })
}

// awaitVoters waits until the cluster consists of n voters, the newest of which has the given ID.
func (x *listedNode) awaitVoters(t *testing.T, n, newest int) {
	t.Helper()
	x.await(t, "/api/v1/cluster", func(s string) bool {
		s = strings.ReplaceAll(s, " ", "")
		return strings.Count(s, `"role":"voter"`) == n && strings.Count(s, `"role":`) == n &&
			strings.Contains(s, fmt.Sprintf(`"node":%d,`, newest))
	})
}

func (x *listedNode) cluster(t *testing.T) [16]byte {
	t.Helper()
	owner, err := stored.ReadOwner(x.Data)
	if err != nil {
		t.Fatal(err)
	}
	return owner.Cluster
}

func TestClusterFormsReplacesALostVolumeAndGrows(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := listedNodes(t, 5)
	startListed(t, n[0], n[1])
	n[0].awaitReadyz(t, "known to be empty: mq2 does not answer at "+n[2].Peer)
	for path, want := range map[string]string{"/livez": "200", "/startupz": "200", "/readyz": "503", "/metrics": "503"} {
		if got := n[0].call(t, "GET", path); !strings.HasPrefix(got, "status "+want) {
			t.Errorf("%s of a waiting node: %s", path, got)
		}
	}
	startListed(t, n[2])
	n[0].awaitReadyz(t, "status 200")
	if got := n[0].call(t, "GET", "/api/v1/cluster"); strings.Count(got, `"voter"`) != 3 {
		t.Errorf("ready without three voters: %s", got)
	}
	client, err := oncemq.Dial(t.Context(), "amqp://admin:"+strings.ReplaceAll(firstPassword, " ", "%20")+"@"+
		n[0].Listen, &oncemq.Config{Failover: patient})
	if err != nil {
		t.Fatal(err)
	}
	_ = client.Close(t.Context())
	first := n[0].cluster(t)
	n[1].awaitReadyz(t, "status 200")
	n[2].awaitReadyz(t, "status 200")

	n[0].loseVolume(t)
	n[1].stop()
	startListed(t, n[0])
	n[0].awaitReadyz(t, "mq2 refuses: a majority of the cluster is not up")
	startListed(t, n[1])
	n[0].awaitVoters(t, 3, 4)

	twin := listedNodes(t, 3)[0]
	twin.Members = n[0].Members
	startListed(t, twin)
	twin.awaitReadyz(t, "another node with the name mq0")
	twin.stop()
	twin.Members = slices.Concat([]config.Member{{Name: "mq0", Peer: twin.Peer}}, n[0].Members[1:])
	startListed(t, twin)
	twin.awaitReadyz(t, "mq1 lists other members")
	twin.stop()

	startListed(t, n[3], n[4])
	n[4].awaitVoters(t, 5, 6)
	if n[0].cluster(t) != first || n[4].cluster(t) != first {
		t.Error("there is a second cluster")
	}
}

func TestNodesWithOtherSettingsDoNotCountAsEmpty(t *testing.T) {
	t.Parallel()
	n := listedNodes(t, 5)
	n[1].ClusterSecretFile = fileWith(t, strings.ToUpper(clusterSecret))
	n[2].Members = n[4].Members
	startListed(t, n[:3]...)
	n[0].awaitReadyz(t, "mq1 refuses: the cluster secrets differ; mq2 lists other members")
	if !n[0].log.has("the cluster secrets differ") || n[0].cluster(t) != [16]byte{} {
		t.Error("the reason is not in the log, or a cluster was created")
	}
	n[3].ClusterSecretFile, n[4].Name = fileWith(t, "short"), "unlisted"
	for x, want := range map[*listedNode]string{n[3]: "shorter than 32", n[4]: "doesn't list it"} {
		err := Serve(t.Context(), Options{Config: x.Serve, Logger: quiet})
		if !errors.Is(err, config.ErrUsage) || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestClusterFormsAgainIfItsCreatorIsLostBeforeOthersVote(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := listedNodes(t, 3)
	initCluster(t, n[0].Data)
	if err := saveFormingState(n[0].Data, forming.Voter); err != nil {
		t.Fatal(err)
	}
	startListed(t, n[0], n[1])
	n[0].awaitReadyz(t, "opens when all members vote: mq1 is catching up; mq2 does not answer")
	if got := n[0].call(t, "PUT", "/api/v1/queues/early"); !strings.HasPrefix(got, "status 503") {
		t.Errorf("a change before the cluster is open: %s", got)
	}
	if got := n[0].call(t, "GET", "/api/v1/checks/cluster"); !strings.Contains(got, "opens when all members vote") {
		t.Errorf("the check of a cluster that is not open: %s", got)
	}
	if _, err := net.Dial("tcp", n[0].Listen); !strings.Contains(fmt.Sprint(err), "connection refused") {
		t.Errorf("a client before the cluster is open: %v", err)
	}
	first := n[1].cluster(t)
	n[0].loseVolume(t)
	startListed(t, n[0], n[2])
	n[1].awaitReadyz(t, "status 200")
	if now := n[1].cluster(t); now == first || now != n[0].cluster(t) || !n[1].log.has("has lost its data") {
		t.Errorf("cluster %x after %x", now, first)
	}
	if kept, err := stored.ReadOwner(filepath.Join(n[1].Data, "discarded-1")); kept.Cluster != first {
		t.Errorf("the data was not kept: %v", err)
	}
}

func TestAClusterWithoutTheSecretIsNotCreatedAgain(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := listedNodes(t, 3)
	first, settings := initCluster(t, n[1].Data).Cluster, n[1].Forming
	n[1].Forming = config.Forming{}
	startListed(t, n[1])
	n[1].awaitReadyz(t, "status 200")

	old := &listedNode{Serve: n[0].Serve}
	old.Forming, old.PeerHints = config.Forming{}, map[uint64]string{1: n[1].Peer}
	old.Bootstrap, old.JoinTokenFile = old.Name, filepath.Join(t.TempDir(), "token")
	startListed(t, old)
	old.await(t, "/livez", func(string) bool { return old.log.has("a cluster exists already") })
	old.stop()

	startListed(t, n[0], n[2])
	n[0].awaitReadyz(t, "known to be empty: mq1 refuses: it has data")
	n[1].stop()
	n[1].ClusterSecretFile = settings.ClusterSecretFile
	startListed(t, n[1])
	n[0].awaitVoters(t, 3, 3)
	if n[0].cluster(t) != first {
		t.Error("there is a second cluster")
	}
}

func TestABootstrapPodLooksAtThePodsOfItsService(t *testing.T) {
	lookup := func(_ context.Context, name string) ([]string, error) { return []string{"pod-of-" + name}, nil }
	for peer, want := range map[string][]string{
		"mq-0.mq-nodes.default.svc:5673": {"pod-of-mq-nodes.default.svc:5673"}, "mq1.dc.example.org:5673": nil, "": nil,
	} {
		got := neighbours(t.Context(), &config.Serve{Advertised: config.Advertised{Peer: peer}}, lookup)
		if !slices.Equal(got, want) {
			t.Errorf("%q: %v", peer, got)
		}
	}
}
