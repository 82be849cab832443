package admin

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestScheduleIsExportedRunAndSuspended(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	run(t, c, "user add alice --role client --password-file -")
	run(t, c, "queue create reports")
	wantText(t, run(t, c, "schedule add new-year --to reports --cron @yearly --zone Asia/Kolkata --owner alice -p n=7"),
		"-01-01 00:00 +05:30")
	wantText(t, try(t, c.Nodes[0], "schedule add new-year --to reports --cron @daily"), "oncemq schedule set")
	file := filepath.Join(t.TempDir(), "definitions.yaml")
	c.Check(os.WriteFile(file, []byte(run(t, c, "def export")), 0o600))
	run(t, c, "schedule rm new-year")
	wantText(t, run(t, c, "def apply "+file), "add schedule new-year")
	run(t, c, "schedule pause new-year")
	wantText(t, run(t, c, "def apply "+file), "nothing to change")
	wantText(t, run(t, c, "schedule ls"), "paused")
	run(t, c, "schedule resume new-year")

	wantText(t, run(t, c, "schedule run new-year"), "schedule:new-year:run-")
	_, s := openSession(t, c, 0, "alice", "a")
	in, err := s.NewReceiver(limited(t), "reports", nil)
	c.Check(err)
	d, err := in.Receive(limited(t))
	c.Check(err)
	m := d.Message
	c.Check(m.ReadJSON(&struct{}{}))
	if m.GroupID != "new-year" || m.DuplicateID != m.ID || m.Properties["n"] != int64(7) ||
		m.Properties["schedule_count"] != int32(0) || m.ContentType != "application/json" || m.Transient {
		t.Errorf("the message is %+v", m)
	}

	wantText(t, try(t, c.Nodes[0], "user rm alice"), "owns schedules")
	wantText(t, try(t, c.Nodes[0], "status"), "schedule new-year cannot send")
	_, metrics := fetch(t, c, "/metrics")
	wantText(t, string(metrics), `oncemq_schedule_blocked{schedule="new-year"} 1`)
	wantText(t, run(t, c, "schedule ls"), "its owner alice is no user")
	wantText(t, run(t, c, "events"), "queue.schedule-blocked")
	wantText(t, try(t, c.Nodes[0], "schedule run new-year"), "its owner alice is no user")
	wantText(t, try(t, c.Nodes[0], "user add alice --no-password"), "schedules: 1")
	run(t, c, "schedule set new-year --owner=")
	wantText(t, run(t, c, "schedule ls"), "active")
}

func TestScheduleThatHasRunEarlyWaitsUntilItIsRewound(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	node := c.Nodes[0]
	run(t, c, "queue create reports")
	run(t, c, "schedule add nightly --to reports --cron @daily")
	ahead := time.Now().UTC().AddDate(1, 0, 0)
	run(t, c, "cluster set-time --to "+ahead.Format(time.RFC3339))
	node.AwaitDepth("reports", 1)
	wantText(t, try(t, node, "cluster set-time"), "schedule nightly has run early")
	wantText(t, try(t, node, "status"), "schedule nightly sends nothing until after")
	_, metrics := fetch(t, c, "/metrics")
	wantText(t, string(metrics), `oncemq_schedule_blocked{schedule="nightly"} 1`)
	wantText(t, run(t, c, "schedule set nightly --body new"), ahead.AddDate(0, 0, 1).Format(time.DateOnly))
	wantText(t, try(t, node, "schedule rewind daily --dry-run"), "there is no schedule")
	run(t, c, "schedule rewind nightly")
	wantText(t, run(t, c, "schedule ls"), "active")
}

// The backup is older than a run, so the restored cluster repeats that, under the ID that an inbox knows.
func TestRestoredScheduleRepeatsARunWithItsID(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 1)
	node, backup := c.Nodes[0], filepath.Join(t.TempDir(), "backup")
	run(t, c, "queue create reports")
	due := time.Now().UTC().Add(80 * time.Second).Truncate(time.Minute)
	cluster.CLI(t, node.Admin, "", "schedule", "add", "once", "--to", "reports", "--cron", due.Format("4 15 * * *"))
	run(t, c, "backup create --keep-free 0 "+backup)
	cluster.Hold(time.Until(due))
	id := "schedule:once:" + due.Format(time.RFC3339)
	awaitOutput(t, node, "msg browse reports -o json", id)

	node.Stop(syscall.SIGTERM)
	c.Check(os.RemoveAll(node.Dir))
	if _, text, err := cluster.Run(t, "", "backup", "restore", backup, "--data", node.Dir); err != nil {
		t.Fatal(text)
	}
	node.StartAndWait()
	awaitOutput(t, node, "msg browse reports -o json", id)
	node.AwaitDepth("reports", 1)
}
