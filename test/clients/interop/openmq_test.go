package interop

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestOpenMQClientsLogInWithAndWithoutTLS(t *testing.T) {
	t.Parallel()
	secured := startSecuredNode(t)
	secured.user(password+"\n", "add", "digest", "--role", "client", "--password-file", "-", "--openmq-digest")
	store := filepath.Join(t.TempDir(), "ca.p12")
	run(t, "keytool", "-importcert", "-noprompt", "-alias", "ca", "-file", secured.ca.File,
		"-keystore", store, "-storetype", "PKCS12", "-storepass", "changeit")
	for _, client := range clients.Pick(clients.OpenMQ) {
		withoutDigest := "ok"
		if client == clients.NewestOpenMQ { // it cannot do basic
			withoutDigest = "JMSSecurityException"
		}
		p := clients.Start(t, client, "-Djavax.net.ssl.trustStore="+store,
			"-Djavax.net.ssl.trustStorePassword=changeit", "OpenMqLogin")
		for _, c := range []struct{ address, user, password, want string }{
			{secured.plain, "digest", password, "ok"},
			{"mqtcp://" + secured.plain + "/jms", "digest", password, "ok"},
			{"mq://" + secured.secure + "/ssljms", "digest", password, "ok"},
			{"mq://" + secured.plain + "/ssljms", "digest", password, "ok"},
			{"mqssl://" + secured.secure + "/ssljms", "digest", password, "ok"},
			{"mqssl://" + secured.secure + "/ssljms", "alice", password, withoutDigest},
			{secured.plain, "guest", "guest", "JMSSecurityException"},
		} {
			got := p.Ask(strings.Join([]string{c.address, c.user, c.password}, "\t"), "result ")
			if got != c.want && (c.want == "ok" || !strings.Contains(got, c.want)) {
				t.Errorf("%s, %s as %s: %s; want %s", client, c.address, c.user, got, c.want)
			}
		}
		p.Wait()
	}
}

func TestGlassFishResourceAdapter(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	out := clients.Run(t, "imqra-6.5.0", "ResourceAdapterCheck", cluster.Start(t, 1).Nodes[0].AMQP)
	for _, want := range []string{"forwarded once: 20", "dead letter: poison", "shared by the cluster: 10"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}
