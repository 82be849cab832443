package qpid

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// replaceStore runs a command, whose last argument is a new file, and moves that to path. Like an image or a backup,
// it keeps the time of the old file.
func replaceStore(t *testing.T, path string, command ...string) {
	t.Helper()
	next := filepath.Join(t.TempDir(), "store.p12")
	if out, err := exec.Command(command[0], append(command[1:], next)...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command[0], err, out)
	}
	if old, err := os.Stat(path); err == nil {
		testkit.Must(t, os.Chtimes(next, old.ModTime(), old.ModTime()))
	}
	testkit.Must(t, os.Rename(next, path))
}

func trust(t *testing.T, path string, ca *certstest.CA) {
	t.Helper()
	replaceStore(t, path, "keytool", "-importcert", "-noprompt", "-file", ca.File, "-storepass", "changeit", "-keystore")
}

func certify(t *testing.T, path string, ca *certstest.CA) {
	t.Helper()
	cert, key := ca.Issue("client", "shop")
	replaceStore(t, path, "openssl", "pkcs12", "-export", "-in", cert, "-inkey", key, "-passout", "pass:changeit", "-out")
}

// The second node has a certificate of the new CA. The third also takes only clients of that CA.
func TestLayerFailsOverWithARenewedTrustStoreAndARenewedKeyStore(t *testing.T) {
	t.Parallel()
	oldCA, newCA := certstest.New(t), certstest.New(t)
	addrs, err := localcluster.FreeAddrs(3)
	testkit.Must(t, err)
	var environments [][]string
	for i, cas := range [][2]*certstest.CA{{oldCA, oldCA}, {newCA, oldCA}, {newCA, newCA}} {
		cert, key := cas[0].Issue(strings.ReplaceAll(addrs[i], ":", "-"), "127.0.0.1")
		environments = append(environments, []string{
			"env", "ONCEMQ_LISTEN_TLS=" + addrs[i], "ONCEMQ_TLS_CERT=" + cert, "ONCEMQ_TLS_KEY=" + key,
			"ONCEMQ_TLS_CLIENT_CA=" + cas[1].File,
		})
	}
	broker := cluster.StartWith(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 3, Wrap: func(node int) []string { return environments[node-1] },
	})
	cluster.CLI(t, broker.Leader().Admin, "", "user", "add", "shop", "--role", "client", "--no-password")

	trustStore, keyStore := filepath.Join(t.TempDir(), "ca.p12"), filepath.Join(t.TempDir(), "client.p12")
	trust(t, trustStore, oldCA)
	certify(t, keyStore, oldCA)
	options := []string{
		longIdleTimeout, "failover.amqpOpenServerListAction=IGNORE", "failover.nested.amqp.saslMechanisms=EXTERNAL",
		"failover.nested.transport.trustStoreLocation=" + trustStore, "failover.nested.transport.trustStorePassword=changeit",
		"failover.nested.transport.keyStoreLocation=" + keyStore, "failover.nested.transport.keyStorePassword=changeit",
	}
	r := layered(t, "failover:(amqps://"+strings.Join(addrs, ",amqps://")+")?"+strings.Join(options, "&"))
	r.await("established", 1)

	trust(t, trustStore, newCA)
	broker.Nodes[0].Kill()
	r.await("restored", 1)
	broker.Nodes[0].StartAndWait()

	certify(t, keyStore, newCA)
	broker.Nodes[1].Kill()
	r.await("restored", 2)
	r.do("tx", "session", "transacted")
	r.do("tx", "send", "orders", "x")
	r.do("tx", "commit")
	broker.Nodes[2].AwaitDepth("orders", 1)
	r.closeIntact()
}
