package cli

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

type noClients struct{}

func (noClients) Deliver(uint64, []command.Effect) {}
func (noClients) EpochBegun(command.Epoch)         {}
func (noClients) EpochEnded(string)                {}

// crashedNode returns a directory whose queue "orders" has three messages in the stored state, and three more only in
// the log.
func crashedNode(t *testing.T) string {
	dir := t.TempDir()
	for _, where := range []string{"stored", "logged"} {
		r, err := replica.Open(replica.Options{
			Node: 1, Peers: map[command.NodeID]string{1: "alone"}, Dir: dir, Mailbox: noClients{},
			Logger: slog.New(slog.DiscardHandler), Limits: replica.Limits{SegmentBytes: 256 << 10, ReserveBytes: 1 << 20},
		})
		testkit.Must(t, err)
		ended := make(chan error, 1)
		go func() { ended <- r.Run(t.Context()) }()
		testkit.Await(t, "the node to be ready", func() bool { return r.Ready() == nil })
		_, err = r.Request(t.Context(), &command.QueueCreate{Name: "orders"})
		testkit.Must(t, err)
		for i := range 3 {
			message, err := oncemq.NewText(fmt.Sprint(where, i, strings.Repeat(".", 2000))).MarshalBinary()
			testkit.Must(t, err)
			_, err = r.Request(t.Context(), &command.Publish{Address: "orders", Message: message})
			testkit.Must(t, err)
		}
		if where == "stored" {
			testkit.Must(t, r.Stop(t.Context()))
		}
		testkit.Must(t, errors.Join(r.Close(), <-ended))
	}
	return dir
}

// appendFailingEntry adds an entry with a truncated command to the log, and returns its index.
func appendFailingEntry(t *testing.T, dir string) uint64 {
	d, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
	testkit.Must(t, err)
	log, err := d.OpenLog(wal.LogOptions{})
	testkit.Must(t, err)
	record := command.Record{Body: command.Append(nil, &command.NodeDown{Node: 1, Epoch: 1})[:2]}
	e := wal.Entry{Index: log.LastIndex() + 1, Term: log.HardState().Term}
	e.Data = command.AppendRecord(command.AppendEntry(nil, command.EntryHeader{}), record)
	testkit.Must(t, errors.Join(log.Append(wal.Append{Entries: []wal.Entry{e}}), log.Close(), d.Close()))
	return e.Index
}

func hashFiles(t *testing.T, dir string) map[string][32]byte {
	sums := map[string][32]byte{}
	testkit.Must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		sums[path] = sha256.Sum256(content)
		return err
	}))
	return sums
}

func TestStoppedNodeIsReadUpToTheFailingEntryAndNotChanged(t *testing.T) {
	t.Parallel()
	dir := crashedNode(t)
	index := appendFailingEntry(t, dir)
	before := hashFiles(t, dir)

	out, _ := execute(t, exitFailed, "fsck", dir)
	wantText(t, "fsck", out, fmt.Sprint("BUG    entry ", index), "would stop")
	out, notes := execute(t, exitOK, "msg", "export", "orders", "--data", dir)
	wantText(t, "the messages", out, "stored0", "stored2", "logged0", "logged2")
	wantText(t, "the notes", notes, "6 messages", fmt.Sprint("failing entry ", index), "outcomes", "duplicate IDs")
	out, _ = execute(t, exitOK, "def", "export", "--data", dir)
	wantText(t, "the definitions", out, "orders")
	_, notes = execute(t, exitOK, "msg", "export", "--all", filepath.Join(t.TempDir(), "all"), "--data", dir)
	wantText(t, "the full export", notes, "1.jsonl: 6 messages of queue orders")
	execute(t, exitFailed, "msg", "export", "typo", "--data", dir)

	if !maps.Equal(before, hashFiles(t, dir)) {
		t.Error("the directory has changed")
	}
}

func TestFullExportLeavesOutADeletedSubscriptionThatATransactionStillHolds(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	t.Run("a node that stops with the transaction prepared", func(t *testing.T) {
		ctx := t.Context()
		n := startNode(t, dir)
		session := operator{T: t}.session(n, "desk")
		subscribe := func(name string) *oncemq.Receiver {
			options := &oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{Name: name, Durable: true}}
			r, err := session.NewReceiver(ctx, "topic://news", options)
			testkit.Must(t, err)
			return r
		}
		subscribe("kept")
		receiver := subscribe("deleted")
		execute(t, exitOK, "msg", "send", "news", "rain", "--admin", n.admin)
		d, err := receiver.Receive(ctx)
		testkit.Must(t, err)
		tx, err := session.Begin(ctx)
		testkit.Must(t, err)
		testkit.Must(t, tx.Accept(d))
		testkit.Must(t, tx.Prepare(ctx, "sale-1"))
		testkit.Must(t, receiver.Unsubscribe(ctx))
	})

	exported := filepath.Join(t.TempDir(), "all")
	execute(t, exitOK, "msg", "export", "--all", exported, "--data", dir)
	script, err := os.ReadFile(filepath.Join(exported, "import.sh"))
	testkit.Must(t, err)
	wantText(t, "the script", string(script), "'news' 'kept'")
	if strings.Contains(string(script), "'deleted'") {
		t.Errorf("the script brings the deleted subscription back:\n%s", script)
	}
}

func TestSkipTakesOnlyAFailingEntryUnlessForced(t *testing.T) {
	t.Parallel()
	dir := crashedNode(t)
	skip := func(status int, args ...string) string {
		t.Helper()
		out, errs := execute(t, status, append([]string{"recover", "skip", "--data", dir}, args...)...)
		return out + errs
	}
	wantText(t, "a sound log", skip(exitFailed), "no entry of this log fails")
	first := appendFailingEntry(t, dir)
	second := fmt.Sprint(appendFailingEntry(t, dir))
	confirmed := fmt.Sprint(first - 2)

	wantText(t, "a confirmed entry", skip(exitFailed, "--index", confirmed), "applies cleanly", "--force")
	wantText(t, "an entry that is not reached", skip(exitFailed, "--index", second), "skip that first")
	wantText(t, "no index", skip(exitOK), fmt.Sprint("will skip entry ", first), "because entry "+second)
	skip(exitOK, "--index", second)
	skip(exitOK, "--index", second)
	out, _ := execute(t, exitOK, "fsck", dir)
	wantText(t, "fsck", out, "can be started")
	wantText(t, "--force", skip(exitOK, "--index", confirmed, "--force"), "even if that was confirmed")
}

func TestAlarmOfADivergedNodeLastsUntilItIsCleared(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
	testkit.Must(t, err)
	testkit.Must(t, errors.Join(d.NoteDivergence("differs after entry 7"), d.Close()))
	n := startNode(t, dir)
	out, _ := execute(t, exitWrong, "check", "node", "--admin", n.admin)
	wantText(t, "the alarm", out, "differs after entry 7", "recover clear-alarm --data "+dir)
	execute(t, exitOK, "recover", "clear-alarm", "--data", dir)
	testkit.Await(t, "the alarm to end", func() bool {
		out, _ := execute(t, exitOK, "cluster", "status", "--admin", n.admin)
		return !strings.Contains(out, "differs")
	})
}
