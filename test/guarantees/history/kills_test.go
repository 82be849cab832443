package history

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// start runs a command in the background, as on a machine of its own in a time zone.
func (s *site) start(command, zone string) *exec.Cmd {
	cmd := exec.CommandContext(s.ctx, cluster.Binary(s.t), s.args(command)...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+s.t.TempDir(), "TZ="+zone)
	cmd.Stdout = s.t.Output()
	check(cmd.Start())
	return cmd
}

// Two operators run the same command at once. One's command must survive all kills of nodes, and the other's is
// killed and started again. The queue's limit rises step by step, so the replay is unfinished at every kill.
func TestReplayArrivesOnceAndInOrderThroughKills(t *testing.T) {
	orders, kills := testkit.Count(1500, 5000, 50_000), testkit.Count(2, 4, 20)
	s := newSite(t, 3)
	s.pass("orders", 1, orders)
	s.run("policy set orders max-messages=1", "")

	const command = "msg replay --same-work orders --since 1h --wait 10m"
	steady := s.start(command, "UTC")
	s.Leader().AwaitDepth("orders", 1)
	share := orders / (kills + 1)
	for kill := range kills {
		interrupted := s.start(command, "Asia/Tokyo")
		victim := s.victim(kill)
		s.run(fmt.Sprint("policy set orders max-messages=", (kill+1)*share), "")
		s.Await("the replay goes on", func() bool {
			q, _, _ := victim.Queue(s.ctx, "orders")
			return int(q.Depth) > kill*share+1
		})
		victim.Kill()
		check(interrupted.Process.Kill())
		if interrupted.Wait() == nil {
			t.Fatal("an unfinished replay has reported success")
		}
		victim.StartAndWait()
	}
	s.run("policy rm orders", "")
	testkit.Must(t, steady.Wait())
	s.fails(command, fmt.Sprintf("already complete .* %d of %[1]d messages sent", orders))
	s.wantWaiting("orders", numbers(1, orders)...)
	check(s.client.Close(s.ctx))
	s.CompareStates()
	t.Logf("%d messages arrived once and in order, through %d kills of nodes and %[2]d of the command", orders, kills)
}
