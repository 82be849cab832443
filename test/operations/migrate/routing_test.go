package migrate

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/cli/migrate"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// routingBatch is how many configurations share a broker. It keeps them below the limit on routes.
const routingBatch = 50

// listedDifferences has a phrase from each note that announces other deliveries.
var listedDifferences = []string{"do not take turns", "its routing-type kept messages"}

// routing is a part of a broker.xml, with the steps of ArtemisRouting.java that try it out.
type routing struct {
	// prefix begins all of its names.
	prefix             string
	addresses, diverts string
	steps              []string
}

// jmsRouting has each way in which a JMS program can name a queue.
var jmsRouting = routing{
	prefix: "jms",
	addresses: `<address name="job"><anycast><queue name="jobs"/></anycast></address>` +
		`<address name="desk"><anycast><queue name="in"/><queue name="out"/></anycast></address>` +
		`<address name="ev"><multicast><queue name="ev.audit"/><queue name="ev.log"/><queue name="shop.mine"/>` +
		`</multicast></address>`,
	steps: []string{
		"jms-durable ev mine", "send job ANYCAST", "send ev MULTICAST", "jms-send desk::out", "commit",
		"jms-browse job::jobs", "jms-read jobs", "jms-read ev.audit", "jms-read ev::ev.log", "jms-read desk::in",
		"jms-read desk::out", "jms-durable ev mine",
	},
}

// filter returns a filter element one time in n.
func (d dice) filter(n int) string {
	if !d.oneIn(n) {
		return ""
	}
	return `<filter string="` + d.pick("color = 'red'", "color &lt;> 'red'", "color IS NULL", "n > 2", "AMQPriority = 5",
		"NOT (color LIKE 'b%') OR n = 1", "n BETWEEN 1 AND 4 AND color IN ('red', 'blue')") + `"/>`
}

// newRouting generates addresses, and diverts that lead only to later ones: Artemis has no guard against cycles.
func newRouting(seed uint64) routing {
	d := newDice(seed)
	g := routing{prefix: fmt.Sprintf("c%d.", seed)}
	var names, sends, reads []string
	for i := range 3 + d.IntN(3) {
		name, kind := fmt.Sprintf("%sa%d.in", g.prefix, i), d.pick("anycast", "anycast", "multicast")
		queues := []string{name}
		switch other := fmt.Sprintf("%sq%d", g.prefix, i); {
		case kind == "multicast":
			queues = []string{other, other + ".second"}[:d.IntN(3)]
			subscription := fmt.Sprintf("s%d-%d", seed, i)
			g.steps = append(g.steps, "subscribe "+name+" "+subscription)
			reads = append(reads, "read "+subscription)
		case d.oneIn(60):
			queues = append(queues, other)
		case d.oneIn(3):
			queues = []string{other}
		}
		content := ""
		for _, queue := range queues {
			filter := ""
			if queue != name {
				filter = d.filter(3)
			}
			content += fmt.Sprintf(`<queue name="%s">%s</queue>`, queue, filter)
			reads = append(reads, "read "+d.pick("", "", name+"::")+queue)
		}
		g.addresses += fmt.Sprintf(`<address name="%s"><%s>%s</%[2]s></address>`, name, kind, content)
		names = append(names, name)
		sends = append(sends, "send "+name+" "+strings.ToUpper(kind))
	}
	for i := range 1 + d.IntN(5) {
		g.diverts += d.divert(fmt.Sprint(g.prefix, "d", i), names)
	}
	g.steps = slices.Concat(g.steps, sends[:1], []string{"rollback"}, sends, []string{"commit"}, reads)
	return g
}

func (d dice) divert(name string, addresses []string) string {
	at := d.IntN(len(addresses) - 1)
	from, to := addresses[at], d.pick(addresses[at+1:]...)
	if d.oneIn(10) {
		from = strings.TrimSuffix(from, "in") + d.pick("*", "#")
	}
	if d.oneIn(6) {
		to += "," + d.pick(addresses[at+1:]...)
	}
	options := d.filter(2) + d.pick("", "<exclusive>false</exclusive>", "<exclusive>true</exclusive>")
	if d.oneIn(15) {
		options += "<routing-type>" + d.pick("STRIP", "PASS", "ANYCAST", "MULTICAST") + "</routing-type>"
	}
	return fmt.Sprintf(`<divert name="%s"><address>%s</address><forwarding-address>%s</forwarding-address>%s</divert>`,
		name, from, to, options)
}

// startMigrated starts a node with the definitions.
func startMigrated(t *testing.T, result *migrate.Result) *cluster.Cluster {
	c, file := cluster.Start(t, 1), filepath.Join(t.TempDir(), "definitions.json")
	written, err := json.Marshal(result.Definitions)
	c.Check(err)
	c.Check(os.WriteFile(file, written, 0o600))
	cluster.CLI(t, c.Leader().Admin, "", "def", "apply", file)
	return c
}

// playRouting migrates a batch to a new node, and returns the outcomes of all steps on Artemis and on that node.
func playRouting(t *testing.T, java *clients.Program, batch []routing) (notes []migrate.Note, was, now []string) {
	var all routing
	for _, g := range batch {
		all.addresses += g.addresses
		all.diverts += g.diverts
		all.steps = append(all.steps, g.steps...)
	}
	text := `<core xmlns="urn:activemq:core">` +
		"<addresses>" + all.addresses + "</addresses><diverts>" + all.diverts + "</diverts></core>"
	result, err := migrate.Artemis(t.Context(), files(map[string]string{"broker.xml": text}), []string{"broker.xml"})
	if err != nil {
		t.Fatal(err)
	}
	c := startMigrated(t, result)
	defer c.StopAll(syscall.SIGTERM)
	java.Send(text + "\t" + strings.TrimPrefix(c.URLs(), "amqp://") + "\t" + strings.Join(all.steps, "\t"))
	was = strings.Split(java.Expect("result"), "|")
	return result.Notes, was, strings.Split(java.Expect("result"), "|")
}

// listedDifference returns the difference that the notes announce for g, or the empty string.
func (g routing) listedDifference(notes []migrate.Note) string {
	for _, n := range notes {
		for _, phrase := range listedDifferences {
			if strings.Contains(n.Item, `"`+g.prefix) && strings.Contains(n.Text, phrase) {
				return phrase
			}
		}
	}
	return ""
}

func TestMigratedRoutesDeliverWhatArtemisDelivers(t *testing.T) {
	needsOldBroker(t)
	t.Parallel()
	java := clients.Start(t, realBrokers, "ArtemisRouting", t.TempDir())
	all := []routing{jmsRouting}
	for _, seed := range seeds() {
		all = append(all, newRouting(seed))
	}
	var same tally
	differences, deliveries := map[string]int{}, 0
	for batch := range slices.Chunk(all, routingBatch) {
		notes, was, now := playRouting(t, java, batch)
		for _, g := range batch {
			n, listed := len(g.steps), g.listedDifference(notes)
			equal := slices.Equal(was[:n], now[:n])
			same.count(equal)
			if !equal {
				differences[listed]++
			}
			for i, step := range g.steps {
				deliveries += strings.Count(was[i], "/")
				if was[i] != now[i] && listed == "" || strings.Contains(was[i]+now[i], "failed") {
					t.Errorf("%s\nArtemis: %s\nOncemQ:  %s\n%s\n%s", step, was[i], now[i], g.addresses, g.diverts)
				}
			}
			was, now = was[n:], now[n:]
		}
	}
	t.Logf("%d deliveries; listed differences: %v", deliveries, differences)
	same.require(t, "configurations", 75)
	if deliveries < len(all) {
		t.Error("Artemis has delivered next to nothing")
	}
}
