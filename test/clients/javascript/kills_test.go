package javascript

import (
	"database/sql"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// The ledger is what the Go client and SQL find afterwards. It must equal what the program was told.
func TestEveryOutcomeIsTrueThroughKills(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	kills := testkit.ByNight(4, 30)
	c, url := cluster.Start(t, 3), startPostgres(t)
	var output strings.Builder
	shop := stomp.Node(t, "shop.js", c.URLs(), url)
	shop.Stdout, shop.Stderr = &output, t.Output()
	input := must(shop.StdinPipe())
	c.Check(shop.Start())
	receipts := 0
	awaitProgress := func(n *cluster.Node) {
		goal := receipts + 20
		c.Await("more receipts", func() bool {
			q, _, _ := n.Queue(t.Context(), "receipts") // an election fails it
			receipts = int(q.Depth)
			return receipts >= goal
		})
	}
	for i := range kills {
		victim := c.Nodes[i%3] // the client moves on in the same order
		awaitProgress(victim)
		victim.Kill()
		awaitProgress(c.Others(victim)[0])
		victim.StartAndWait()
	}
	c.Check(input.Close())
	c.Nodes[0].AwaitDepth("sent", 1)
	c.Nodes[0].AwaitDepth("orders", 0)
	c.Check(shop.Process.Signal(syscall.SIGTERM))
	c.Check(shop.Wait())

	told, counts := map[string][]string{}, map[string]int{}
	for line := range strings.Lines(output.String()) {
		words := strings.SplitN(strings.TrimSpace(line), " ", 3)
		counts[words[0]+" "+words[2]]++
		if strings.HasSuffix(words[2], "committed") {
			told[words[0]] = append(told[words[0]], words[1])
		}
	}
	var stored, paid []string
	for _, d := range receiveAll(t, must(c.Dial(c.URLs(), nil).OpenSession(t.Context(), nil)), "receipts", true) {
		receipt, _ := d.Message.Value.(string)
		order, _, _ := strings.Cut(receipt, "/")
		stored, paid = append(stored, receipt), append(paid, order)
	}
	var booked string
	db := must(sql.Open("pgx", url))
	c.Check(db.QueryRow("SELECT string_agg(name, ' ') FROM bookings").Scan(&booked))
	c.Check(db.Close())
	sorted := func(list []string) []string { return slices.Sorted(slices.Values(list)) }
	wantEqual(t, "the receipts", sorted(stored), sorted(told["receipt"]))
	wantEqual(t, "the paid orders", sorted(paid), sorted(told["order"]))
	wantEqual(t, "the booked orders", sorted(strings.Fields(booked)), sorted(told["order"]))
	t.Logf("%d kills: %d receipts and %d bookings; told %v", kills, len(stored), len(strings.Fields(booked)), counts)
}
