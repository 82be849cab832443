package database

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// handledRows are those of a service's inbox without the claim on its outbox.
const handledRows = "oncemq.inbox WHERE consumer <> '#outbox'"

func init() {
	matrixRows = append(matrixRows, matrixRow{name: "other-cluster", play: servesOneCluster, isFast: true})
}

// refusal starts the probe's service, and returns why that sends nothing. On a busy machine, only its relay finds out.
func (p *probe) refusal() (text string) {
	if text = p.ask(probeCommand{Do: "start"})().Error; text == "" {
		p.cell.await("the service is unhealthy", func() bool { return !p.do("health").Database })
		text = p.ask(probeCommand{Do: "transaction", Steps: steps("send refused g")})().Error
	}
	return text
}

func servesOneCluster(c *matrixCell) {
	other, out := *c, newName()
	other.b = newBrokerFor(c.T, 10*testkit.Patience)
	sends := func(p *probe, total int) *probe {
		p.do("transaction", "send "+out+" g")
		c.await("the message is relayed", func() bool { return p.cell.b.depth(out) == total && c.db.count(c.outbox()) == 0 })
		return p
	}
	first := sends(c.startProbe(probeConfig{}), 1)
	second := other.newProbe(probeConfig{})
	text := second.refusal()
	second.kill()
	cure := regexp.MustCompile(`DELETE FROM .*'`).FindString(text)
	want(c, text+" has the cure", cure != "", true)
	sends(first, 2)

	// A development cluster's claim ends with its relay, unless that crashes.
	first.do("stop")
	sends(other.startProbe(probeConfig{}), 1).kill()
	third := c.newProbe(probeConfig{})
	want(c, "the refusal after a crash", strings.Contains(third.refusal(), cure), true)
	third.kill()
	must(c.db.Exec(cure))
	sends(c.startProbe(probeConfig{}), 3)
}

func TestAClaimOnAnOutboxOutlastsARestoreButNotANewCluster(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	nodes, db := cluster.Start(t, 1), newDatabase(t, "pgx")
	node, backup := nodes.Nodes[0], filepath.Join(t.TempDir(), "backup")
	start := func(opts oncesql.ServiceOptions) error {
		s := must(oncepgx.NewService("shop", nodes.URLs(), db.DSN, &opts))
		t.Cleanup(func() { check(s.Stop(t.Context())) })
		return s.Start(t.Context())
	}
	run := func(args ...string) {
		_, text, err := cluster.Run(t, "", args...)
		want(t, text, err, nil)
	}
	wipe := func() {
		node.Stop(syscall.SIGTERM)
		check(os.RemoveAll(node.Dir))
	}
	check(start(oncesql.ServiceOptions{})) // it goes on running, and so keeps its claim
	until("the outbox is claimed", func() bool { return db.count("oncemq.inbox") == 1 })
	run("backup", "create", backup, "--admin", node.Admin)
	wipe()
	run("backup", "restore", backup, "--data", node.Dir)
	node.StartAndWait()
	check(start(oncesql.ServiceOptions{NoRelay: true}))
	wipe()
	node.StartAndWait()
	wantErrorText(t, start(oncesql.ServiceOptions{NoRelay: true}), "serves another cluster")
}
