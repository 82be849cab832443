package stock

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// A TCP proxy stands in for a container's mapped port. The node's own port is reachable too, so a client that is sent
// there works, but no longer passes the proxy.
func TestClientsOfAThrowawayNodeStayOnItsMappedPort(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	all := clients.Pick(clients.OpenMQ, clients.HornetQ, clients.Artemis, []string{clients.Qpid})
	proxy, _ := startBehindProxy(t, false)
	for _, client := range all {
		t.Run(client, func(t *testing.T) {
			address := proxy.Addr
			if strings.HasPrefix(client, "imq") {
				address = "mqtcp://" + address + "/jms"
			}
			reconnectThrough(t, proxy, client, address)
		})
	}
}

func TestPortMapperOfAThrowawayNodeNamesOnlyTheAdvertisedPort(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, client := range clients.Pick(clients.OpenMQ) {
		t.Run(client, func(t *testing.T) {
			proxy, _ := startBehindProxy(t, true)
			reconnectThrough(t, proxy, client, proxy.Addr)

			proxy, log := startBehindProxy(t, false)
			if out := clients.Run(t, client, "Reconnect", proxy.Addr); !strings.HasPrefix(out, "refused") {
				t.Errorf("without advertise, the port mapper led the client to the node's own port: %q", out)
			}
			for _, want := range []string{"INSECURE THROWAWAY NODE", "mqtcp://HOST:PORT/jms"} {
				if text, err := os.ReadFile(log); !strings.Contains(string(text), want) {
					t.Errorf("the log lacks %q: %s, %v", want, text, err)
				}
			}
		})
	}
}

// reconnectThrough checks that the client works before and after the proxy cuts its connection.
func reconnectThrough(t *testing.T, proxy *faultproxy.Proxy, client, address string) {
	p := clients.Start(t, client, "Reconnect", address)
	p.Ask("first", "echo first")
	before := proxy.Accepted()
	proxy.Cut()
	p.Ask("second", "echo second")
	if proxy.Accepted() == before {
		t.Error("the client bypassed the mapped port")
	}
	p.Wait()
}

// startBehindProxy starts a node with --insecure-dev, and returns the proxy in front of it and the path of its log.
func startBehindProxy(t *testing.T, advertise bool) (proxy *faultproxy.Proxy, logPath string) {
	addrs, err := localcluster.FreeAddrs(1)
	if err != nil {
		t.Fatal(err)
	}
	proxy, logPath = cluster.NewProxy(t, addrs[0]), filepath.Join(t.TempDir(), "log")
	cmd := exec.Command("sh", "-c", `exec "$@" 2>"$0"`, logPath, cluster.Binary(t), "serve", "--insecure-dev",
		"--data", t.TempDir(), "--listen", addrs[0], "--admin", "127.0.0.1:0")
	if advertise {
		cmd.Args = append(cmd.Args, "--advertise", proxy.Addr)
	}
	clients.StartCommand(t, cmd).Expect("ready:")
	return proxy, logPath
}
