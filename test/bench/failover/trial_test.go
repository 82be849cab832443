package failover

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const (
	user = "shop"
	// committers is the number of threads of a program.
	committers = 8
	// rate is about the number of commits that a program makes in a second.
	rate = 400
	// shortSilence is the shortest setting that the clients take.
	shortSilence = time.Second
)

// settings are what a program is told. Without TLS, password, ca and trustStore are empty.
type settings struct {
	urls, password, ca, trustStore string
	silence, handler               time.Duration
}

// site is a cluster of three nodes.
type site struct {
	*cluster.Cluster
	tb    testing.TB
	urls  []string // in the order of the nodes
	login settings
}

func startPlain(tb testing.TB) *site {
	c := cluster.Start(tb, 3)
	return &site{Cluster: c, tb: tb, urls: strings.Split(c.URLs(), ",")}
}

// startSecured starts nodes whose clients use TLS and a password. The trust store is the one that keytool makes.
func startSecured(tb testing.TB) *site {
	ca := certstest.New(tb)
	cert, key := ca.Issue("server", "127.0.0.1")
	addrs := must(localcluster.FreeAddrs(3))
	s := &site{tb: tb}
	s.Cluster = cluster.StartWith(tb, localcluster.Config{
		Dir: tb.TempDir(), Nodes: 3, Flags: []string{"--tls-cert", cert, "--tls-key", key},
		Wrap: func(node int) []string { return []string{"env", "ONCEMQ_LISTEN_TLS=" + addrs[node-1]} },
	})
	for _, addr := range addrs {
		s.urls = append(s.urls, "amqps://"+addr)
	}
	s.login = settings{password: rand.Text(), ca: ca.File, trustStore: filepath.Join(tb.TempDir(), "ca.p12")}
	cluster.CLI(tb, s.Leader().Admin, s.login.password, "user", "add", user, "--role", "client", "--password-file", "-")
	s.Check(exec.Command("keytool", "-importcert", "-noprompt", "-file", ca.File, "-keystore", s.login.trustStore,
		"-storepass", "changeit").Run())
	return s
}

// connections returns all connections of the cluster.
func (s *site) connections() []adminapi.Connection {
	var page struct{ Connections []adminapi.Connection }
	s.Check(adminapi.Call(s.tb.Context(), s.Leader().Admin, http.MethodGet, "/api/v1/connections?limit=1000", nil, &page))
	return page.Connections
}

// trial is one process of a client.
type trial struct {
	*site
	client  client
	queue   string
	program *clients.Program
}

// start starts a client's program, and returns once all its committers have been at work for a while.
func (s *site) start(c client, silence, handler time.Duration) *trial {
	first := s.Leader().ID - 1
	if c.atFollower {
		first = s.Follower(0).ID - 1
	}
	told := s.login
	told.urls = strings.Join(slices.Concat(s.urls[first:], s.urls[:first]), ",")
	told.silence = silence
	told.handler = handler
	t := &trial{site: s, client: c, queue: "q" + rand.Text()}
	cmd := c.command(s.tb, told)
	cmd.Env = append(cmd.Environ(), "BENCH_URLS="+told.urls, "BENCH_QUEUE="+t.queue, "BENCH_CA="+told.ca,
		"BENCH_PASSWORD="+told.password, fmt.Sprint("BENCH_CONNECTIONS=", committers),
		fmt.Sprint("BENCH_PAUSE=", 1000*committers/rate), fmt.Sprint("BENCH_SILENCE=", silence.Milliseconds()),
		fmt.Sprint("BENCH_HANDLER=", handler.Milliseconds()))
	t.program = clients.StartCommand(s.tb, cmd)
	t.awaitCommits(1, rate)
	return t
}

// awaitCommits waits for a number of further commits by each committer, and for a total number.
func (t *trial) awaitCommits(each, total int) {
	counts := make([]int, committers)
	for seen := 0; seen < total || slices.Min(counts) < each; seen++ {
		committer, _ := t.nextCommit()
		counts[committer]++
	}
}

func (t *trial) nextCommit() (committer int, wait time.Duration) {
	fields := strings.Fields(t.program.Expect("committed"))
	return must(strconv.Atoi(fields[0])), time.Duration(must(strconv.Atoi(fields[1]))) * time.Microsecond
}

// longestWait causes a fault, and returns the longest time that a commit has taken until all committers work again.
func (t *trial) longestWait(fault func()) (longest time.Duration) {
	t.program.Skip()
	t.awaitCommits(0, rate/10) // whatever the preparation has held up
	fault()
	// A committer's first commit may have ended before the fault.
	counts := make([]int, committers)
	for seen := 0; seen < rate/4 || slices.Min(counts) < 2; seen++ {
		committer, wait := t.nextCommit()
		counts[committer]++
		longest = max(longest, wait)
	}
	return longest
}

// prepareNodes makes each node remember the password, or forget it for a client with coldNodes.
func (t *trial) prepareNodes() {
	if t.login.ca == "" {
		return
	}
	credentials := oncemq.Credentials{User: user, Password: t.login.password, Plain: true}
	for i, url := range t.urls {
		if !t.client.coldNodes {
			t.Check(t.Dial(url, &oncemq.Config{CAFile: t.login.ca, Credentials: credentials}).Close(t.tb.Context()))
		} else if node := t.Nodes[i]; node != t.Leader() {
			node.Kill()
			node.StartAndWait()
		}
	}
}

func (t *trial) killLeader() time.Duration {
	t.prepareNodes()
	leader := t.Leader()
	defer leader.StartAndWait()
	return t.longestWait(leader.Kill)
}

func (t *trial) freezeLeader() time.Duration {
	t.prepareNodes()
	leader := t.Leader()
	defer leader.WaitReady()
	defer leader.Signal(syscall.SIGCONT)
	return t.longestWait(func() { leader.Signal(syscall.SIGSTOP) })
}

// placeLeader restores the client's place after a failover, by moving the leadership to or from most connections.
func (t *trial) placeLeader() {
	counts := make([]int, len(t.Nodes))
	for _, c := range t.connections() {
		counts[c.Node-1]++
	}
	wanted := slices.Max(counts)
	if t.client.atFollower {
		wanted = slices.Min(counts)
	}
	next := t.Nodes[slices.Index(counts, wanted)]
	if next != t.Leader() {
		cluster.CLI(t.tb, t.Leader().Admin, "", "cluster", "transfer", strconv.Itoa(next.ID))
	}
	t.program.Skip()
	t.awaitCommits(0, rate/4)
}

// finish ends the program, and checks that the queue has one message for each commit.
func (t *trial) finish() {
	commits := strings.Count(t.program.Wait(), "committed ")
	t.Leader().AwaitDepth(t.queue, commits)
}
