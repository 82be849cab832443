package upgrade

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// TestUpgradeFromLastRelease upgrades a cluster of the real released binary to the current one.
func TestUpgradeFromLastRelease(t *testing.T) {
	t.Parallel()
	former := oldversions.Binary(t, oldversions.Commits[len(oldversions.Commits)-1])
	u := startUpgrade(t, former, cluster.Binary(t), command.Level)
	if u.from != command.ReleasedLevel {
		t.Fatalf("the last of oldversions.Commits has level %d, command.ReleasedLevel is %d", u.from, command.ReleasedLevel)
	}
	u.rollAndFinalize()
	if u.from < u.to { // right after a release, both binaries have the same level
		u.formerIsRefused(fmt.Sprintf("feature level %d", u.to))
	}
	u.traffic.verify()
	u.CompareStates() // a digest covers all entries so far, including those that two versions applied side by side
}

// TestUpgradeByTheManual takes the steps of docs/operations/upgrade.md with today's command line, and goes back once.
func TestUpgradeByTheManual(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	u := startUpgrade(t, oldversions.Binary(t, oldversions.Last()), cluster.Binary(t), command.Level)
	first := u.Nodes[0].Admin
	cluster.CLI(t, first, "", "backup", "create", filepath.Join(t.TempDir(), "before.backup"))
	for _, binary := range []string{u.next, u.former, u.next} {
		for _, n := range u.Nodes {
			cluster.CLI(t, n.Admin, "", "cluster", "await-quorum")
			cluster.CLI(t, n.Admin, "", "cluster", "drain", "--over", "1s")
			u.roll(binary, n)
			cluster.CLI(t, n.Admin, "", "check", "node")
		}
		cluster.CLI(t, first, "", "cluster", "rebalance", "--over", "1s")
		cluster.CLI(t, first, "", "cluster", "status")
	}
	t.Log(cluster.CLI(t, first, "", "cluster", "finalize"))
	if level := u.status().Level; level != u.to {
		t.Errorf("after finalize the level is %d, want %d", level, u.to)
	}
	u.traffic.more()
	u.traffic.verify()
	u.CompareStates()
}

// TestUpgradeFromFirstRelease skips all versions in between. It is a long test because it builds another binary.
func TestUpgradeFromFirstRelease(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	u := startUpgrade(t, oldversions.Binary(t, "f41ced5"), cluster.Binary(t), command.Level)
	u.rollAndFinalize()
	u.formerIsRefused(fmt.Sprintf("feature level %d", u.to))
	u.traffic.verify()
	u.CompareStates()
}

// TestUpgradeToNextLevel upgrades the current binary to one built with the tag nextlevel. That level changes what
// every entry writes and has a command of its own, so a node that went by its binary instead of the state's level
// would differ and exit, which fails the test. It is a long test because it builds another binary.
func TestUpgradeToNextLevel(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	next, err := cluster.BuildWith("-tags", "nextlevel", "-ldflags", "-X main.version=v9.9.9")
	if err != nil {
		t.Fatal(err)
	}
	u := startUpgrade(t, cluster.Binary(t), next, command.Level+1)
	u.rollAndFinalize()
	testkit.Await(t, "the next level's command is proposed", func() bool {
		n := 0
		for _, x := range u.Nodes {
			n += x.CountInLog("a census is proposed")
		}
		return n > 0
	})
	u.formerIsRefused("run oncemq v9.9.9 or newer")
	u.traffic.verify()
}

// upgrade is a cluster of three nodes under load that moves from one binary and feature level to another.
type upgrade struct {
	*cluster.Cluster
	t            *testing.T
	former, next string
	from, to     uint32
	traffic      *traffic
}

func startUpgrade(t *testing.T, former, next string, to uint32) *upgrade {
	c := cluster.StartWith(t, localcluster.Config{Binary: former, Dir: t.TempDir(), Nodes: 3})
	u := &upgrade{Cluster: c, t: t, former: former, next: next, to: to, traffic: startTraffic(t, c.URLs())}
	u.traffic.more()
	u.from = u.status().Level
	return u
}

// rollAndFinalize upgrades all nodes, takes them all back, upgrades them again and finalizes.
func (u *upgrade) rollAndFinalize() {
	u.roll(u.next, u.Nodes...)
	u.Await(fmt.Sprint("all nodes support level ", u.to), func() bool { return u.status().Supported == u.to })
	if level := u.status().Level; level != u.from {
		u.t.Fatalf("before finalize the level is %d, want %d", level, u.from)
	}
	u.roll(u.former, u.Nodes...)
	u.roll(u.next, u.Nodes[:2]...)
	if f, err := u.finalize(u.Nodes[0]); u.from < u.to && (err == nil || !strings.Contains(err.Error(), "node 3")) {
		u.t.Fatalf("finalize with node 3 on the former version: %+v, %v", f, err)
	}
	u.announcesNewDefaults()
	u.roll(u.next, u.Nodes[2])
	if f, err := u.finalize(u.Nodes[1]); err != nil || f.Was != u.from || f.Level != u.to {
		u.t.Fatalf("finalize: %+v, %v; want from %d to %d", f, err, u.from, u.to)
	}
	u.traffic.more()
}

// announcesNewDefaults checks what the command line says while the cluster cannot be finalized yet.
func (u *upgrade) announcesNewDefaults() {
	if command.DefaultBackOff.In(u.from) {
		return
	}
	at := u.Nodes[0].Admin
	if _, said, _ := cluster.Run(u.t, "", "cluster", "finalize", "--admin", at); !strings.Contains(said, "new defaults") {
		u.t.Errorf("finalize does not announce the new defaults: %s", said)
	}
	if said := cluster.CLI(u.t, at, "", "policy", "test", "any"); !strings.Contains(said, "10 attempts") {
		u.t.Errorf("before finalize, policy test says: %s", said)
	}
}

// roll restarts the nodes with binary, one after the other, and checks that transactions commit after each.
func (u *upgrade) roll(binary string, nodes ...*cluster.Node) {
	u.t.Helper()
	for _, n := range nodes {
		n.Stop(syscall.SIGTERM)
		n.SetBinary(binary)
		n.StartAndWait()
		u.traffic.more()
	}
}

func (u *upgrade) call(n *cluster.Node, method, path string, answer any) error {
	ctx, cancel := context.WithTimeout(u.t.Context(), testkit.Patience)
	defer cancel()
	return adminapi.Call(ctx, n.Admin, method, path, nil, answer)
}

func (u *upgrade) status() (c adminapi.Cluster) {
	u.t.Helper()
	if err := u.call(u.Nodes[0], http.MethodGet, "/api/v1/cluster", &c); err != nil {
		u.t.Fatal(err)
	}
	return c
}

func (u *upgrade) finalize(n *cluster.Node) (f adminapi.Finalized, err error) {
	err = u.call(n, http.MethodPost, "/api/v1/cluster/finalize", &f)
	return f, err
}

// formerIsRefused checks that the former binary refuses a finalized directory with advice, and writes nothing.
func (u *upgrade) formerIsRefused(advice string) {
	n := u.Nodes[1] // it answered finalize, so it has applied it
	n.Stop(syscall.SIGTERM)
	untouched, advised := sums(u.t, n.Dir), n.CountInLog(advice)
	n.SetBinary(u.former)
	n.Start()
	// The process may exit before ExpectEnd could be called, so take the report of its end instead.
	if ended := <-u.Unexpected(); ended.Node != n.Node {
		u.t.Fatal(ended.Err)
	}
	if n.ExitCode() != 1 || n.CountInLog(advice) == advised {
		u.t.Errorf("the former version exited with status %d; want 1 and %q in its log", n.ExitCode(), advice)
	}
	if !maps.Equal(untouched, sums(u.t, n.Dir)) {
		u.t.Error("the former version has written to the directory")
	}
	n.SetBinary(u.next)
	n.StartAndWait()
	u.traffic.more()
}

// sums returns the checksums of all files in a directory.
func sums(t *testing.T, dir string) map[string][32]byte {
	t.Helper()
	all := map[string][32]byte{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		all[path] = sha256.Sum256(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// traffic sends numbered messages to orders, and moves them to receipts in transactions.
type traffic struct {
	t       *testing.T
	client  *oncemq.Client
	moved   atomic.Int64 // includes attempts that were rolled back
	sent    chan int64   // the total, once the sender has stopped
	stopped atomic.Bool
	stop    func() // waits for the sender and the mover
}

// trafficInterval paces the sender: there is always work in flight, and CPU is left for other tests.
const trafficInterval = 10 * time.Millisecond

func startTraffic(t *testing.T, urls string) *traffic {
	client, err := oncemq.Dial(t.Context(), urls, nil)
	if err != nil {
		t.Fatal(err)
	}
	tr := &traffic{t: t, client: client, sent: make(chan int64, 1)}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for name, work := range map[string]func(context.Context) error{"sender": tr.send, "mover": tr.move} {
		wg.Go(func() {
			if err := work(ctx); err != nil && ctx.Err() == nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	tr.stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		_ = client.Close(ctx) // reports the cancelled context
	})
	t.Cleanup(tr.stop)
	return tr
}

func (tr *traffic) send(ctx context.Context) error {
	var n int64
	defer func() { tr.sent <- n }()
	session, err := tr.client.OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	out, err := session.NewSender(ctx, "orders", nil)
	if err != nil {
		return err
	}
	pace := time.NewTicker(trafficInterval)
	defer pace.Stop()
	for ; !tr.stopped.Load(); n++ {
		m := &oncemq.Message{Value: n, GroupID: fmt.Sprint(n % 3), Priority: uint8(n % 10)}
		if err := out.Send(ctx, m); err != nil {
			return err
		}
		<-pace.C
	}
	return nil
}

func (tr *traffic) move(ctx context.Context) error {
	one := func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		out, err := tx.Session().Sender(ctx, "receipts")
		if err != nil {
			return err
		}
		tr.moved.Add(1)
		return tx.Send(ctx, out, &oncemq.Message{Value: d.Message.Value})
	}
	return oncemq.Consume(ctx, tr.client, "orders", 2, one)
}

// more waits until further messages have been sent and moved.
func (tr *traffic) more() {
	tr.t.Helper()
	from := tr.moved.Load()
	testkit.Await(tr.t, "messages are moved", func() bool { return tr.moved.Load() >= from+20 })
}

// verify stops the sender, and checks that every message arrives in receipts exactly once.
func (tr *traffic) verify() {
	t := tr.t
	defer tr.stop()
	tr.stopped.Store(true)
	sent := <-tr.sent
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	session, err := tr.client.OpenSession(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	in, err := session.NewReceiver(ctx, "receipts", &oncemq.ReceiverOptions{Browse: true})
	if err != nil {
		t.Fatal(err)
	}
	seen := map[int64]bool{}
	for range sent {
		d, err := in.Receive(ctx)
		if err != nil {
			t.Fatalf("%d of %d messages have arrived: %v", len(seen), sent, err)
		}
		n, ok := d.Message.Value.(int64)
		if !ok || seen[n] || n >= sent {
			t.Fatalf("message %v is a duplicate, or was never sent", d.Message.Value)
		}
		seen[n] = true
	}
	if _, err := in.ReceiveNoWait(ctx); !errors.Is(err, oncemq.ErrNoMessage) {
		t.Errorf("after the last of %d messages: %v", sent, err)
	}
	t.Logf("%d messages, each moved exactly once", sent)
}
