package database

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/oncesql"
)

// handledRows are those of a service's inbox without the claim on its outbox.
const handledRows = "oncemq.inbox WHERE consumer <> '#outbox'"

func init() {
	matrixRows = append(matrixRows,
		matrixRow{name: "other-cluster", play: servesOneCluster, isFast: true},
		matrixRow{name: "copied-database", play: startsOnACopy},
		matrixRow{name: "copy-before-its-broker", play: startsOnACopyWithoutItsBroker},
		matrixRow{name: "restored-while-running", play: outlastsARestore, lack: unlessPostgres})
}

// refusal starts the probe's service, and returns why that sends nothing. On a busy machine, only its relay finds out.
func (p *probe) refusal() (text string) {
	defer p.kill()
	if text = p.ask(probeCommand{Do: "start"})().Error; text == "" {
		text = p.awaitRefusal()
	}
	return text
}

func (p *probe) awaitRefusal() string {
	p.cell.await("the service is unhealthy", func() bool { return !p.do("health").Database })
	return p.ask(probeCommand{Do: "transaction", Steps: steps("send refused g")})().Error
}

func (c *matrixCell) inbox() string { return strings.Replace(c.outbox(), "outbox", "inbox", 1) }

func (c *matrixCell) claimRows() int { return c.db.count(c.inbox() + " WHERE consumer = '#outbox'") }

// relays sends a message to the address, and waits until that has left the outbox.
func (p *probe) relays(address string) *probe {
	p.do("transaction", "send "+address+" g")
	p.cell.await("the message is relayed", func() bool { return p.cell.db.count(p.cell.outbox()) == 0 })
	return p
}

// displace makes the claim look as it does in a copy, or after a restart of the server.
func (c *matrixCell) displace() {
	must(c.db.Exec("UPDATE " + c.inbox() + " SET handled_at = 1 WHERE consumer = '#outbox' AND id LIKE '%@%'"))
}

// cure returns the statement that follows those words in an error.
func cure(t testing.TB, text, words string) string {
	t.Helper()
	found := regexp.MustCompile(words + `.*, run: (DELETE FROM .*)`).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("no statement follows %q in %q", words, text)
	}
	return found[1]
}

// The cell's own broker is a development node.
func servesOneCluster(c *matrixCell) {
	owner, out := probeConfig{Broker: newProductionNode(c.T).url}, newName()
	developer := c.startProbe(probeConfig{}).relays(out)
	want(c, "rows of a development node's claim", c.claimRows(), 0)
	void := "INSERT INTO " + c.inbox() + " VALUES ('#outbox', '" + strings.TrimPrefix(c.outbox(), "oncemq.") + "', -5)"
	must(c.db.Exec(void))

	first := c.startProbe(owner)
	c.await("the outbox is claimed", func() bool { return c.claimRows() == 2 })
	cure(c, developer.awaitRefusal(), "serves another cluster")
	developer.kill()
	first.relays(out)
	c.displace()
	c.await("the place is renewed", func() bool { return c.db.count(c.inbox()+" WHERE handled_at = 1") == 0 })
	first.kill()

	// All languages must agree that this is the original, although its cluster's relay is gone.
	inGo := must(oncesql.NewService("other", c.b.URLs(), c.db.DB, nil))
	cure(c, refusalOf(c.T, inGo), "serves another cluster")
	must(c.db.Exec(cure(c, c.newProbe(probeConfig{}).refusal(), "serves another cluster")))
	c.startProbe(probeConfig{}).relays(out)
	want(c, "messages at the development node", c.b.depth(out), 2)
}

func startsOnACopy(c *matrixCell) {
	owner, out := probeConfig{Broker: newProductionNode(c.T).url}, newName()
	first := c.startProbe(owner)
	c.await("the outbox is claimed", func() bool { return c.claimRows() == 2 })
	first.do("stop")
	c.newProbe(probeConfig{NoRelay: true}).do("transaction", "send "+out+" g")
	c.displace()

	text := c.newProbe(probeConfig{}).refusal()
	want(c, text+" has the warning", strings.Contains(text, "may also be the original"), true)
	cure(c, text, "To send")
	must(c.db.Exec(cure(c, text, "To drop")))
	second := c.startProbe(probeConfig{})
	c.await("the claim is gone", func() bool { return c.claimRows() == 0 })
	second.relays(out)
	want(c, "messages at the development node", c.b.depth(out), 1)
}

func startsOnACopyWithoutItsBroker(c *matrixCell) {
	first := c.startProbe(probeConfig{Broker: newProductionNode(c.T).url})
	c.await("the outbox is claimed", func() bool { return c.claimRows() == 2 })
	first.do("stop")
	c.displace()

	staging, out := newProductionNode(c.T), newName()
	check(staging.Stop(syscall.SIGTERM))
	second := c.newProbe(probeConfig{Broker: staging.url})
	second.do("start")
	second.do("transaction", "send "+out+" g")
	check(staging.Start())
	c.await("its own row is relayed", func() bool { return c.db.count(c.outbox()) == 0 })
	second.relays(out)
}

func unlessPostgres(w matrixWay) string {
	if w.database != "postgres" {
		return "only PostgreSQL restores a table's key after its rows"
	}
	return ""
}

// A restore creates the inbox's table, loads the original's claim into it, and adds its key last.
func outlastsARestore(c *matrixCell) {
	staging := c.startProbe(probeConfig{Broker: newProductionNode(c.T).url})
	c.await("the outbox is claimed", func() bool { return c.claimRows() == 2 })
	must(c.db.Exec("ALTER TABLE " + c.inbox() + " DROP CONSTRAINT inbox_pkey; DELETE FROM " + c.inbox()))
	c.await("the relay has noticed", func() bool { return c.claimRows() > 0 || staging.hasLogged("ON CONFLICT") })
	must(c.db.Exec("INSERT INTO " + c.inbox() + " VALUES ('#outbox', 'outbox', 7), ('#outbox', 'outbox@7', 1)"))
	must(c.db.Exec("ALTER TABLE " + c.inbox() + " ADD PRIMARY KEY (consumer, id)"))
	c.await("the copy is taken over", func() bool { return c.db.count(c.inbox()+" WHERE handled_at IN (1, 7)") == 0 })
	staging.relays(newName())
}
