package delivery

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Every minute, the leader is killed just around the due time, and then another node. Once, all nodes are down for over
// two minutes. The queue remembers no duplicate IDs, so nothing hides a repeat.
func TestScheduleAccountsForEachMinuteThroughKills(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 3)
	cli := func(args ...string) string { return cluster.CLI(t, c.Leader().Admin, "", args...) }
	cli("policy", "set", "ticks", "duplicate-ids=0")
	cli("queue", "create", "ticks")
	var stored adminapi.StoredSchedule
	answer := cli("schedule", "add", "tick", "--to", "ticks", "--cron", "* * * * *", "-o", "json")
	c.Check(json.Unmarshal([]byte(answer), &stored))

	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 15 {
		leader := c.Leader()
		due := time.Now().Add(time.Second).Truncate(time.Minute).Add(time.Minute)
		cluster.Hold(time.Until(due) + time.Duration(rng.IntN(200)-50)*time.Millisecond)
		leader.Kill()
		leader.StartAndWait()
		other := c.Nodes[rng.IntN(len(c.Nodes))]
		other.Kill()
		other.StartAndWait()
		if round == 7 {
			c.StopAll(syscall.SIGKILL)
			cluster.Hold(130 * time.Second)
			c.StartAll()
		}
	}
	end := time.Now().Truncate(time.Minute)

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	session, err := c.Dial(c.URLs(), nil).OpenSession(ctx, nil)
	c.Check(err)
	receiver, err := session.NewReceiver(ctx, "ticks", nil)
	c.Check(err)
	messages, most := 0, int32(0)
	for last := stored.Next[0].Add(-time.Minute); last.Before(end); messages++ {
		d, err := receiver.Receive(ctx)
		c.Check(err)
		count, _ := d.Message.Properties["schedule_count"].(int32)
		last = last.Add(time.Duration(count) * time.Minute)
		want := last.UTC().Format(time.RFC3339)
		if count < 1 || d.Message.ID != "schedule:tick:"+want || d.Message.Properties["schedule_due"] != want {
			t.Fatalf("message %v with %v; want the one due at %s", d.Message.ID, d.Message.Properties, want)
		}
		most = max(most, count)
		c.Check(d.Accept(ctx))
	}
	if most < 2 {
		t.Error("no message stands for the times of the outage")
	}
	t.Logf("%d messages from %v to %v; one stands for %d times\n%s", messages, stored.Next[0], end, most,
		strings.TrimSpace(cli("schedule", "ls")))
}
