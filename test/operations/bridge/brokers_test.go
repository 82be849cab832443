package bridge

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const quickJVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx512m"

// broker is a process of another broker.
type broker struct {
	tb             testing.TB
	addr           string // host:port
	dir            string
	user, password string
	line, env      []string
	cmd            *exec.Cmd
	// queuePath turns the name of a queue into its AMQP address.
	queuePath string
}

// installed returns the path of a file that install.sh has fetched.
func installed(tb testing.TB, path string) string {
	testkit.LongOnly(tb)
	dir := must(filepath.Abs("../../../.cache/brokers"))
	cluster.NeedSetup(tb, dir+"/ready")
	return filepath.Join(dir, path)
}

func newBroker(tb testing.TB) (b *broker, port string) {
	b = &broker{tb: tb, addr: must(localcluster.FreeAddrs(1))[0], dir: tb.TempDir(), user: "link", password: canary}
	tb.Cleanup(func() {
		b.kill()
		if tb.Failed() {
			text, err := os.ReadFile(b.dir + "/out")
			tb.Logf("the other broker: %v\n%s", err, text[max(0, len(text)-4000):])
		}
	})
	return b, portOf(b.addr)
}

// login returns the flags with which a bridge logs in.
func (b *broker) login() []string {
	return []string{"--user", b.user, "--store-in-clear", "--password-file", file(b.tb, b.password)}
}

func portOf(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }

func (b *broker) run(line ...string) {
	b.tb.Helper()
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = append(os.Environ(), b.env...)
	if text, err := cmd.CombinedOutput(); err != nil {
		b.tb.Fatalf("%s: %v\n%s", line, err, text)
	}
}

// start starts the broker in a process group of its own, and waits until its port is open.
func (b *broker) start() {
	out := must(os.OpenFile(b.dir+"/out", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	b.cmd = exec.Command(b.line[0], b.line[1:]...)
	b.cmd.Env, b.cmd.Stdout, b.cmd.Stderr = append(os.Environ(), b.env...), out, out
	b.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	check(b.cmd.Start())
	check(out.Close())
	testkit.Await(b.tb, "the other broker listens", func() bool {
		conn, err := net.Dial("tcp", b.addr)
		return err == nil && conn.Close() == nil
	})
}

func (b *broker) kill() {
	if b.cmd != nil {
		check(syscall.Kill(-b.cmd.Process.Pid, syscall.SIGKILL))
		_ = b.cmd.Wait() // it reports the signal
		b.cmd = nil
	}
}

// startArtemis starts an Artemis as "artemis create" configures it, with anycast queues and a topic named news.
// A second user, reader, may only consume.
func startArtemis(tb testing.TB, queues string) *broker {
	program := installed(tb, "artemis/bin/artemis")
	b, port := newBroker(tb)
	b.env = []string{"JAVA_ARGS=" + quickJVM}
	b.run(append([]string{program, "create", b.dir + "/a"}, strings.Fields(fmt.Sprint(
		"--silent --nio --no-autotune --require-login --no-web --no-amqp-acceptor --no-mqtt-acceptor --no-stomp-acceptor",
		" --no-hornetq-acceptor --host 127.0.0.1 --default-port ", port, " --user ", b.user, " --password ", b.password,
		" --queues ", queues, " --addresses news"))...)...)
	settings := b.dir + "/a/etc/broker.xml"
	check(os.WriteFile(settings, []byte(strings.NewReplacer("<max-disk-usage>90", "<max-disk-usage>100",
		`<permission type="consume" roles="amq`, `<permission type="consume" roles="readers,amq`,
		"</address-settings>", `<address-setting match="small"><max-size-messages>100</max-size-messages>
		<address-full-policy>FAIL</address-full-policy></address-setting>
		<address-setting match="strict.#"><max-delivery-attempts>4</max-delivery-attempts>
		<dead-letter-address/></address-setting>
		<address-setting match="strict.once"><max-delivery-attempts>1</max-delivery-attempts></address-setting>
		</address-settings>`,
	).Replace(string(must(os.ReadFile(settings))))), 0o600))
	for name, line := range map[string]string{"users": "reader = " + b.password, "roles": "readers = reader"} {
		path := b.dir + "/a/etc/artemis-" + name + ".properties"
		check(os.WriteFile(path, append(must(os.ReadFile(path)), "\n"+line...), 0o600))
	}
	b.line = []string{b.dir + "/a/bin/artemis", "run"}
	b.start()
	return b
}

// startRabbit starts a RabbitMQ with the quorum queues in, out and small.
func startRabbit(tb testing.TB) *broker {
	home := installed(tb, "rabbit")
	b, port := newBroker(tb)
	more := must(localcluster.FreeAddrs(2))
	const queue = `{"name": %q, "vhost": "/", "durable": true, "auto_delete": false,
		"arguments": {"x-queue-type": "quorum" %s}}`
	check(os.WriteFile(b.dir+"/definitions.json", fmt.Appendf(nil, `{"vhosts": [{"name": "/"}],
		"users": [{"name": %q, "password": %q, "tags": []},
			{"name": "impersonator", "password": %[2]q, "tags": ["impersonator"]}],
		"permissions": [{"user": %[1]q, "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"},
			{"user": "impersonator", "vhost": "/", "configure": "", "write": ".*", "read": ""}],
		"policies": [{"vhost": "/", "name": "strict", "pattern": "^strict", "definition": {"delivery-limit": 2}}],
		"queues": [%[3]s, %s, %s]}`, b.user, b.password, fmt.Sprintf(queue, "in", ""), fmt.Sprintf(queue, "out", ""),
		fmt.Sprintf(queue, "small", `, "x-max-length": 100, "x-overflow": "reject-publish"`)), 0o600))
	check(os.WriteFile(b.dir+"/rabbitmq.conf", fmt.Appendf(nil, "listeners.tcp.1 = 127.0.0.1:%s\n"+
		"distribution.listener.interface = 127.0.0.1\n"+
		"definitions.import_backend = local_filesystem\ndefinitions.local.path = %s/definitions.json\n", port, b.dir), 0o600))
	b.env = []string{
		"HOME=" + b.dir, "LANG=C.UTF-8", "PATH=" + home + "/bin:" + os.Getenv("PATH"), "RABBITMQ_NODENAME=r@localhost",
		"RABBITMQ_DIST_PORT=" + portOf(more[0]), "ERL_EPMD_PORT=" + portOf(more[1]), "ERL_EPMD_ADDRESS=127.0.0.1",
		"RABBITMQ_MNESIA_BASE=" + b.dir, "RABBITMQ_LOGS=-", "RABBITMQ_CONFIG_FILE=" + b.dir + "/rabbitmq.conf",
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + b.dir + "/plugins",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+sbwt none +sbwtdcpu none +sbwtdio none", // no busy waiting
	}
	names := &broker{tb: tb, addr: more[1], dir: b.dir, env: b.env, line: []string{home + "/bin/epmd"}}
	tb.Cleanup(names.kill) // otherwise RabbitMQ starts a daemon that outlives the test
	names.start()
	b.line, b.queuePath = []string{home + "/lib/rabbitmq/sbin/rabbitmq-server"}, "/queues/"
	b.start()
	return b
}

// session connects with a client that shares no code with OncemQ. The connection ends with ctx.
func (b *broker) session(ctx context.Context) (*amqp.Session, error) {
	login := amqp.SASLTypeAnonymous()
	if b.user != "" {
		login = amqp.SASLTypePlain(b.user, b.password)
	}
	conn, err := amqp.Dial(ctx, "amqp://"+b.addr, &amqp.ConnOptions{SASLType: login})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // its broker may have been killed
	return conn.NewSession(ctx, nil)
}

// fill sends the durable messages from <= n < to, each with a message-id. It returns the number after the last one that
// is known to be stored.
func (b *broker) fill(address string, from, to int, edit ...func(int, *amqp.Message)) (next int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	session, err := b.session(ctx)
	if err != nil {
		return from, err
	}
	sender, err := session.NewSender(ctx, b.queuePath+address, nil)
	var receipts []amqp.SendReceipt
	for n := from; n < to && err == nil; n++ {
		m := amqp.NewMessage(numbered(n, 200))
		m.Header = &amqp.MessageHeader{Durable: true, Priority: 4}
		m.Properties = &amqp.MessageProperties{MessageID: fmt.Sprint(address, n)}
		for _, f := range edit {
			f(n, m)
		}
		var r amqp.SendReceipt
		if r, err = sender.SendWithReceipt(ctx, m, nil); err == nil {
			receipts = append(receipts, r)
		}
	}
	for i, r := range receipts {
		state, err := r.Wait(ctx)
		if _, accepted := state.(*amqp.StateAccepted); !accepted {
			return from + i, fmt.Errorf("message %d: %v, %w", from+i, state, err)
		}
	}
	return from + len(receipts), err
}

// take consumes messages until done returns true for one.
func (b *broker) take(queue string, done func(*amqp.Message) bool) {
	b.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r := must(must(b.session(ctx)).NewReceiver(ctx, b.queuePath+queue, &amqp.ReceiverOptions{Credit: 500}))
	for last := false; !last; {
		m, err := r.Receive(ctx, nil)
		if err != nil {
			b.tb.Fatalf("%s: %v", queue, err)
		}
		check(r.AcceptMessage(ctx, m))
		last = done(m)
	}
	closing, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	check(r.Close(closing))
}
