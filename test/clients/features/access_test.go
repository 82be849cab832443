package features

import (
	"io"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// withEachClient runs a test for all clients on one node.
func withEachClient(t *testing.T, test func(t *testing.T, s scope, client string)) {
	t.Parallel()
	eachClient(t, startBroker(t, 1), subjects(), test)
}

// addUser adds a user that only this scope uses, and returns the parameter that selects it.
func (s scope) addUser(flags ...string) string {
	s.t.Helper()
	addUser(s.t, s.b, s.prefix, flags...)
	return "user=" + s.prefix
}

func TestWrongPasswordsLockTheUserOut(t *testing.T) {
	withEachClient(t, func(t *testing.T, s scope, client string) {
		user := s.addUser("--role", "client")
		s.run(client, "AccessFeatures.failToLogIn", user, "password=wrong")
		s.run(client, "AccessFeatures.work", user)
		guess := func(attempt int) string { // a repeated password counts only once
			return s.run(client, "AccessFeatures.failToConnect", user, "password=wrong"+strconv.Itoa(attempt))
		}
		// The first lock-out may be over before the next attempt, but each lasts twice as long.
		for attempt := 1; strings.Contains(guess(attempt), "SecurityException"); attempt++ {
			if attempt == 12 {
				t.Fatal("passwords are still checked after 12 wrong ones")
			}
		}
		s.run(client, "AccessFeatures.work") // another user is not affected
	})
}

func TestMissingPermissionsAreSecurityExceptions(t *testing.T) {
	withEachClient(t, func(t *testing.T, s scope, client string) {
		user := s.addUser()
		cli(t, s.b, "grant", "set", s.prefix, s.queue()+"=send")
		cli(t, s.b, "queue", "create", s.queue())
		cli(t, s.b, "topic", "create", s.topic())
		s.run(client, "AccessFeatures.onlySend", user)
		s.run(client, "AccessFeatures.receiveAllowed")
	})
}

func TestEveryJMSClientReadsTheRealSender(t *testing.T) {
	t.Parallel()
	eachClient(t, startBroker(t, 1), allClients(), func(t *testing.T, s scope, client string) {
		cli(t, s.b, "policy", "set", s.queue(), "stamp-sender=true")
		s.run(client, "AccessFeatures.claimAnotherSender", s.addUser("--role", "client"))
	})
}

func TestSubscriptionsBelongToTheirUser(t *testing.T) {
	withEachClient(t, func(_ *testing.T, s scope, client string) {
		s.run(client, "CrossingFeatures.subscribe")
		s.run(client, "CrossingFeatures.missSubscription", s.addUser("--role", "client"))
		s.run(client, "CrossingFeatures.takeSubscriptionOver")
	})
}

func TestLimitsOfUsersApply(t *testing.T) {
	withEachClient(t, func(t *testing.T, s scope, client string) {
		user := s.addUser("--role", "client")
		cli(t, s.b, "limit", "set", s.prefix, "connections=1", "links=4", "message-bytes=10000")
		s.run(client, "AccessFeatures.reachLimits", user)
	})
}

func TestFullQueueRefusesOrHoldsSenders(t *testing.T) {
	withEachClient(t, func(t *testing.T, s scope, client string) {
		cli(t, s.b, "policy", "set", s.queue(), "max-messages=2", "when-full=refuse")
		s.run(client, "AccessFeatures.fillQueue")

		s = newScope(t, s.b)
		cli(t, s.b, "policy", "set", s.queue(), "max-messages=50", "when-full=hold")
		sending := s.start(client, "AccessFeatures.outrunConsumer").paused()
		waitFor(t, "the queue is full", func() bool {
			q, _, err := s.b.Nodes[0].Queue(t.Context(), s.queue())
			return err == nil && q.Depth >= 50
		})
		sending.resume().passed()
	})
}

func TestClientsWithoutSCRAMLogInFromATrustedNetwork(t *testing.T) {
	t.Parallel()
	b := startBroker(t, 1)
	addrs, err := localcluster.FreeAddrs(2)
	must(t, err)
	data := t.TempDir()
	// The usual nodes have --dev, and so take any password.
	strict := localcluster.Process{Log: filepath.Join(t.TempDir(), "log"), Args: []string{
		cluster.Binary(t), "serve", "--data", data, "--listen", addrs[0], "--admin", addrs[1], "--disk-reserve=16MiB",
		"--sasl-scram=false", "--openmq-login=basic", "--cleartext-networks=127.0.0.1",
	}}
	must(t, strict.Start())
	t.Cleanup(func() { must(t, strict.Stop(syscall.SIGKILL)) })
	cluster.CLI(t, addrs[1], "", "check", "ready", "--wait", testkit.Patience.String())
	cluster.CLI(t, addrs[1], password, "user", "add", "mesh", "--role", "client", "--password-file", "-",
		"--admin-token-file", filepath.Join(data, adminapi.TokenFile))
	names := []string{"imqra-6.5.0", clients.NewestHornetQ, clients.NewestArtemis, clients.NewestActiveMQ, clients.Qpid}
	eachClient(t, b, oneOr(names), func(_ *testing.T, s scope, client string) {
		s.run(client, "AccessFeatures.failToLogIn", "address="+addrs[0], "user="+s.prefix)
		s.run(client, "AccessFeatures.work", "address="+addrs[0], "user=mesh")
	})
}

// The fast forms of other packages use TLS with the clients of the other protocols.
func TestClientsConnectWithTLS(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	cert, key := ca.Issue("server", "127.0.0.1")
	free, err := localcluster.FreeAddrs(1)
	must(t, err)
	b := startBroker(t, 1, "--listen-tls", free[0], "--tls-cert", cert, "--tls-key", key)
	eachClient(t, b, oneOr(subjects()), func(_ *testing.T, s scope, client string) {
		s.run(client, "AccessFeatures.useTls", "address="+free[0], "ca="+ca.File)
	})
}

// awaitIdleTimeout returns when the node has closed a connection whose client has been silent since the call.
func awaitIdleTimeout(t *testing.T, address string) {
	t.Helper()
	silent, err := net.Dial("tcp", address)
	must(t, err)
	defer func() { _ = silent.Close() }()
	must(t, silent.SetDeadline(time.Now().Add(testkit.Patience)))
	_, err = silent.Write(amqp.AppendFrame(amqp.AppendProtoHeader(nil, amqp.ProtoAMQP), 0, amqp.NewOpen("silent"), nil))
	must(t, err)
	answer, err := io.ReadAll(silent)
	if err != nil || !strings.Contains(string(answer), "idle") {
		t.Fatalf("a silent client was not closed for being idle: %q, %v", answer, err)
	}
}

func TestIdleConnectionsAreListedAndStayOpen(t *testing.T) {
	t.Parallel()
	b := startBroker(t, 1)
	protocols := map[string]string{
		"imq": "openmq", "hornetq": "core", "artemis": "core", "activemq": "openwire", "qpid": "amqp",
	}
	var cases []*javaCase
	listed := map[string]adminapi.Connection{}
	for _, client := range subjects() {
		s := newScope(t, b)
		cases = append(cases, s.start(client, "AccessFeatures.stayConnected").paused())
		family, _, _ := strings.Cut(client, "-")
		c := connectionOf(t, b, s.clientID())
		listed[s.clientID()] = c
		if c.User != "app" || c.Protocol != protocols[family] || c.Consumers != 1 {
			t.Errorf("%s is listed as %+v", client, c)
		}
	}
	// The long form waits for 160 s, which is above every default time-out of the broker and the clients.
	for range testkit.ByForm(0, 4) {
		awaitIdleTimeout(t, b.Nodes[0].AMQP)
	}
	for id, before := range listed {
		after := connectionOf(t, b, id)
		after.Socket = before.Socket
		if after != before { // heartbeats count as traffic
			t.Errorf("the connection %+v has become %+v", before, after)
		}
	}
	for _, c := range cases {
		c.resume().passed()
	}
}
