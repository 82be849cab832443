//go:build linux

package containers

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestImageIsSoonHealthyAndExposesThePlainPort(t *testing.T) {
	config := load(t, "today").Config
	health := config.Healthcheck
	patience := health.Interval * time.Duration(health.Retries)
	if health.Interval != 5*time.Second || patience != 90*time.Second || health.StartPeriod != time.Minute {
		t.Errorf("the health check is %+v", health)
	}
	if _, ok := config.ExposedPorts["5672/tcp"]; !ok {
		t.Errorf("the image exposes %v", config.ExposedPorts)
	}
}

func TestDemoPassesInTheImage(t *testing.T) {
	t.Parallel()
	c := newContainer(t, load(t, "today"))
	c.ReadOnly = true
	t.Log(c.create("").run("demo", "--duration", testkit.ByForm("1s", "15s"), "--rate", testkit.ByForm("50", "500")))
	if left := must(os.ReadDir(c.dir + "/data")); len(left) > 0 {
		t.Errorf("the demo has left %v", left)
	}
}

func TestAnyUserInGroupZeroServesAndVerifiesBackupsOnTheVolume(t *testing.T) {
	t.Parallel()
	c := newContainer(t, load(t, "today"))
	c.setUser("1000680000")
	c.create("").start()
	c.awaitHealthy()
	wantText(t, c.log(), "config.loopback", "serve --insecure-dev", "listen-tls")
	if strings.Contains(c.log(), "config.ignored") {
		t.Error("the node warns of the image's own variables")
	}

	backup := must(c.command(t.Context(), "oncemq", "backup", "create", "-", "--keep-free", "0").Output())
	c.kill()
	verify := c.command(t.Context(), "oncemq", "backup", "verify", "-")
	verify.Stdin = bytes.NewReader(backup)
	longAgo := time.Unix(0, 0)
	testkit.Must(t, os.Chtimes(c.dir+"/data", longAgo, longAgo))
	wantText(t, string(must(verify.CombinedOutput())), "intact")
	if must(os.Stat(c.dir + "/data")).ModTime().Equal(longAgo) {
		t.Error("the verification has created no file on the volume")
	}
}

func TestVolumeOfAnotherOwnerNamesTheCure(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"serve"}, {"serve", "--insecure-dev"}, {"cluster", "init"}, {"config", "secrets", "/data"},
	} {
		c := newContainer(t, load(t, "today"))
		c.Mounts = []mount{{Source: c.dir, Target: "/data"}} // it belongs to root
		out, err := c.create("").try(args...)
		wantText(t, fmt.Sprint(out, err), "chown -R 65532 ", "uid=65532", "exit status")
	}
}

func TestThrowawayNodeServesOtherContainersWithItsDefinitions(t *testing.T) {
	t.Parallel()
	c := newContainer(t, load(t, "today"))
	const definitions = "queues: [orders]\npolicies: {'#': {auto-create: false}}\nusers: {shop: {roles: [admin]}}\n"
	testkit.Must(t, os.WriteFile(c.Root+"/definitions.yaml", []byte(definitions), 0o644))
	c.Env = append(c.Env, "ONCEMQ_INSECURE_DEV=true", "ONCEMQ_DEFINITIONS=/definitions.yaml")
	c.connect()
	c.create("").start()
	c.awaitHealthy()
	wantText(t, c.log(), "config.definitions")
	if strings.Contains(c.log(), "config.loopback") {
		t.Error("a node on all interfaces warns of loopback")
	}

	_, err := oncemq.Dial(t.Context(), "amqp://guest:guest@"+c.address, nil)
	wantText(t, fmt.Sprint(err), "give no user or password")
	client := must(oncemq.Dial(t.Context(), "amqp://"+c.address, nil))
	defer func() { check(client.Close(t.Context())) }()
	session := must(client.OpenSession(t.Context(), nil))
	testkit.Must(t, must(session.Sender(t.Context(), "orders")).Send(t.Context(), oncemq.NewText("pears")))
	if _, err := session.NewReceiver(t.Context(), "odrers", nil); err == nil {
		t.Error("a mistyped queue was created in spite of the policy")
	}
}
