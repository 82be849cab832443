package admin

import (
	"net"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

func TestCommandsFindWhatLeavesNoBacklog(t *testing.T) {
	t.Parallel()
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 3, Flags: []string{"--stall-time=1s"}})
	cluster.CLI(t, c.Nodes[0].Admin, "pears-and-plums", "user", "add", "shop", "--password-file", "-")
	for name, play := range map[string]func(incident){
		"a login that another node refuses": findRefusedLogin,
		"dead letters in a policy's target": findDeadLetterTarget,
		"advice for production":             findProductionAdvice,
	} {
		t.Run(name, func(t *testing.T) { play(incident{T: t, c: c, ctx: limited(t)}) })
	}
}

// output runs a command whatever its exit status.
func (x incident) output(line string) (stdout, stderr string) {
	stdout, stderr, _ = cluster.Run(x, "", append(strings.Fields(line), "--admin", x.c.Nodes[0].Admin)...)
	return stdout, stderr
}

func findRefusedLogin(x incident) {
	testkit.Await(x, "the refused user in the status", func() bool {
		socket, err := new(net.Dialer).DialContext(x.ctx, "tcp", x.c.Nodes[1].AMQP)
		x.must(err)
		if _, err := stompconn.Open(socket, "login", "shop", "passcode", "wrong"); err == nil {
			x.Fatal("a wrong password logs in")
		}
		x.must(socket.Close())
		status, _ := x.output("status")
		return strings.Contains(status, `user "shop" at 127.0.0.1 has been refused`)
	})
	_, overview := fetch(x.T, x.c, "/api/v1/overview")
	wantText(x.T, string(overview), `"refused":1`)
}

func findDeadLetterTarget(x incident) {
	run(x.T, x.c, "policy set bills dead-letter-address=ActiveMQ.DLQ max-messages=10 retry-for=1h")
	x.s = x.session(nil)
	x.send("bills", 1)
	x.must(x.receive(x.receiver(x.s, "bills", nil)).Reject(x.ctx, "no such customer"))
	x.c.Nodes[0].AwaitDepth("ActiveMQ.DLQ", 1)
	rows, note := x.output("dlq ls -o name")
	if rows != "" {
		x.Errorf("a script would purge %q", rows)
	}
	wantText(x.T, note, "ActiveMQ.DLQ, which has 1 message")
	wantText(x.T, run(x.T, x.c, "dlq ls -o json"), `"policy_targets":[{"name":"ActiveMQ.DLQ"`)
	_, overview := fetch(x.T, x.c, "/api/v1/overview")
	wantText(x.T, string(overview), `"dead_letters":0,"in_dead_letter_targets":1`)
}

func findProductionAdvice(x incident) {
	run(x.T, x.c, "queue create unlimited retry-for=1h max-bytes=0")
	run(x.T, x.c, "queue create hasty max-bytes=1MiB max-failures=10")
	cluster.CLI(x, x.c.Nodes[0].Admin, "figs-and-dates", "user", "passwd", "shop", "--retain-current", "--password-file=-")
	out, _ := x.output("check production --skip " + strings.Join(diagnose.ProductionParts(), ","))
	for _, want := range []string{"OK production", "backlog in unlimited can", "message in hasty is", "logs in as shop:"} {
		wantText(x.T, out, want)
	}
}
