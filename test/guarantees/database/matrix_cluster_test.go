package database

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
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

// startClaimant starts a service that runs until the test ends, and so keeps any claim that it makes.
func startClaimant(t *testing.T, url, dsn string, opts oncesql.ServiceOptions) error {
	s := must(oncepgx.NewService("shop", url, dsn, &opts))
	t.Cleanup(func() { check(s.Stop(t.Context())) })
	return s.Start(t.Context())
}

func TestAClaimOnAnOutboxOutlastsARestoreButNotANewCluster(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	dir, db, addresses := t.TempDir(), newDatabase(t, "pgx"), must(localcluster.FreeAddrs(3))
	data, config, backup := filepath.Join(dir, "data"), filepath.Join(dir, "node.yaml"), filepath.Join(dir, "backup")
	check(os.WriteFile(config, fmt.Appendf(nil, "data: %s\nlisten: %s\nadmin: %s\npeer-listen: %s\ndisk-reserve: 16MiB\n",
		data, addresses[0], addresses[1], addresses[2]), 0o600))
	node := localcluster.Process{Args: []string{cluster.Binary(t), "serve", "-c", config}, Log: filepath.Join(dir, "log")}
	t.Cleanup(func() { check(node.Stop(syscall.SIGKILL)) })
	run := func(args ...string) {
		_, text, err := cluster.Run(t, "a-long-password", append(args, "-c", config)...)
		want(t, text, err, nil)
	}
	replace := func(prepare ...string) {
		check(errors.Join(node.Stop(syscall.SIGTERM), os.RemoveAll(data)))
		run(prepare...)
		check(node.Start())
		run("check", "ready", "--wait", "2m")
	}
	create := func() {
		replace("cluster", "init")
		run("user", "add", "shop", "--role", "client", "--password-file", "-")
	}
	url := "amqp://shop:a-long-password@" + addresses[0]

	create()
	check(startClaimant(t, url, db.DSN, oncesql.ServiceOptions{}))
	until("the outbox is claimed", func() bool { return db.count("oncemq.inbox") == 1 })
	run("backup", "create", backup)
	replace("backup", "restore", backup, "--data", data)
	check(startClaimant(t, url, db.DSN, oncesql.ServiceOptions{NoRelay: true}))
	create()
	wantErrorText(t, startClaimant(t, url, db.DSN, oncesql.ServiceOptions{NoRelay: true}), "serves another cluster")
}

func TestAClaimOnAnOutboxOutlastsTheDataOfADevelopmentNode(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	nodes, db := cluster.Start(t, 1), newDatabase(t, "pgx")
	check(startClaimant(t, nodes.URLs(), db.DSN, oncesql.ServiceOptions{}))
	until("the outbox is claimed", func() bool { return db.count("oncemq.inbox") == 1 })
	nodes.Nodes[0].Stop(syscall.SIGTERM)
	check(os.RemoveAll(nodes.Nodes[0].Dir))
	nodes.Nodes[0].StartAndWait()
	check(startClaimant(t, nodes.URLs(), db.DSN, oncesql.ServiceOptions{NoRelay: true}))
}
