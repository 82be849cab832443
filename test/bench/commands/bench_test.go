package commands

import (
	"bytes"
	"encoding/json"
	"errors"
	"os/exec"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncetest"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// window is how long each rate is measured. A node may delay a send for 1 s, so a shorter window could be
// empty.
const window = "1500ms"

// The benchmark finishes on a small backlog, reports every phase and restart, and no probe fails. The test does
// not check speed, which needs an idle machine.
func TestBacklogBenchmarkReportsEveryPhase(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, queues := range []string{"1", "300"} {
		cmd := exec.CommandContext(t.Context(), cluster.Binary(t), "bench", "backlog", "--messages", "3000", "--queues",
			queues,
			"--rounds", "1", "--duration", window, "--settle", "0s", "--dir", t.TempDir(), "--json")
		var stdout, stderr bytes.Buffer
		cmd.Stdout, cmd.Stderr = &stdout, &stderr
		err := cmd.Run()
		if code := cmd.ProcessState.ExitCode(); code != 0 && code != 2 {
			t.Fatalf("%v: %s", err, &stderr)
		}
		var res struct {
			Phases []struct {
				Name     string
				Messages int
				Probe    struct{ Sends, Errors int }
			}
			Restarts []struct {
				Messages  int
				DeliveryS float64 `json:"delivery_s"`
			}
			Backup      float64 `json:"backup_bytes_per_s"`
			Deep, Empty struct {
				PerS float64 `json:"per_s"`
			}
		}
		if err := json.Unmarshal(stdout.Bytes(), &res); err != nil {
			t.Fatalf("%v: %s", err, &stdout)
		}
		if len(res.Phases) != 8 || len(res.Restarts) != 4 || res.Backup <= 0 || res.Deep.PerS <= 0 || res.Empty.PerS <= 0 {
			t.Fatalf("%+v: want 8 phases, 4 restarts, two rates", res)
		}
		for i, want := range []int{300, 2700, 0, 3000, 3000, 3000, 3000, 3000} {
			if p := res.Phases[i]; p.Messages != want || p.Probe.Sends == 0 || p.Probe.Errors != 0 {
				t.Errorf("%+v: want %d messages, and a probe without errors", p, want)
			}
		}
		for i, want := range []int{300, 300, 3000, 3000} {
			if r := res.Restarts[i]; r.Messages != want || r.DeliveryS <= 0 {
				t.Errorf("%+v: want %d messages, and a delivery", r, want)
			}
		}
	}
}

func TestFanOutBenchmarkRunsWithoutErrors(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), cluster.Binary(t), "bench", "fanout", "--cluster", "--subscribers",
		"20", "--duration", window, "--dir", t.TempDir(), "--json").Output()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var res struct {
		PerS   float64 `json:"per_s"`
		Errors int
	}
	if err := json.Unmarshal(out, &res); err != nil || res.PerS <= 0 || res.Errors != 0 {
		t.Fatalf("%v: %s", err, out)
	}
}

// The benchmark leaves a message that was already in the queue untouched, and adds none.
func TestEndToEndBenchmarkLeavesOtherMessagesAlone(t *testing.T) {
	t.Parallel()
	ctx, urls := t.Context(), oncetest.New(t, 1).URLs()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client, err := oncemq.Dial(ctx, urls, nil)
	check(err)
	defer func() { _ = client.Close(ctx) }()
	session, err := client.OpenSession(ctx, nil)
	check(err)
	sender, err := session.NewSender(ctx, "q", nil)
	check(err)
	check(sender.Send(ctx, oncemq.NewMessage([]byte("an order"))))
	res, err := bench.EndToEnd(ctx, bench.Config{URLs: urls, Queue: "q", Rate: 100, Duration: 100 * time.Millisecond})
	check(err)
	if res.Errors > 0 { // its last message has arrived, however few fitted into the time
		t.Errorf("%+v", res)
	}
	receiver, err := session.NewReceiver(ctx, "q", nil)
	check(err)
	d, err := receiver.ReceiveNoWait(ctx)
	check(err)
	if string(d.Message.Data) != "an order" || d.Redelivered() {
		t.Errorf("%q is there, redelivered: %v", d.Message.Data, d.Redelivered())
	}
	if _, err := receiver.ReceiveNoWait(ctx); !errors.Is(err, oncemq.ErrNoMessage) {
		t.Errorf("a second receive: %v", err)
	}
}
