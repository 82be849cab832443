package javascript

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

var (
	rabbitHome = flag.String("rabbitmq", "", "the conda environment with RabbitMQ")
	messages   = flag.String("messages", "1000", "the messages of a short run")
)

func BenchmarkEncoding(b *testing.B) {
	run(b, stomp.Node(b, "encoding.js", cluster.Start(b, 1).URLs()))
}

func BenchmarkServiceBesideSeparateCalls(b *testing.B) {
	run(b, stomp.NodeWithORMs(b, "service_speed.js", cluster.Start(b, 1).URLs(), startPostgres(b), *messages))
}

func BenchmarkMemory(b *testing.B) {
	_, port, _ := strings.Cut(cluster.Start(b, 1).Nodes[0].AMQP, ":")
	cmd := stomp.Node(b, "memory.js", port)
	cmd.Args = slices.Insert(cmd.Args, len(cmd.Args)-2, "--expose-gc")
	run(b, cmd)
}

func BenchmarkBesideAmqplib(b *testing.B) {
	if *rabbitHome == "" || os.Getpid() != 1 {
		b.Skip("make bench-javascript runs it, in namespaces where RabbitMQ has fixed ports and leaves no process")
	}
	run(b, exec.Command("ip", "link", "set", "lo", "up"))
	startRabbitMQ(b)
	leader := cluster.Start(b, 3).Leader()
	run(b, stomp.Node(b, "compare.js", leader.AMQP, leader.Admin, "amqp://127.0.0.1:25200", *messages))
}

// startRabbitMQ starts three nodes. A client of the first one is at the leader of the queues that it declares.
func startRabbitMQ(b *testing.B) {
	home, programs := b.TempDir(), *rabbitHome+"/lib/rabbitmq/sbin/"
	settings := "cluster_formation.peer_discovery_backend = classic_config\n"
	var env []string
	for i := range 3 {
		dir := b.TempDir()
		settings += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = r%d@localhost\n", i+1, i)
		testkit.Must(b, os.WriteFile(dir+"/rabbitmq.conf", []byte(settings), 0o600))
		env = []string{
			"HOME=" + home, "LANG=C.UTF-8", "PATH=" + *rabbitHome + "/bin:" + os.Getenv("PATH"),
			fmt.Sprintf("RABBITMQ_NODENAME=r%d@localhost", i),
			fmt.Sprint("RABBITMQ_NODE_PORT=", 25200+i), fmt.Sprint("RABBITMQ_DIST_PORT=", 25210+i),
			"RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir,
			"RABBITMQ_CONFIG_FILE=" + dir + "/rabbitmq.conf", "RABBITMQ_ENABLED_PLUGINS_FILE=" + dir + "/plugins",
		}
		server := exec.Command(programs + "rabbitmq-server")
		server.Env, server.SysProcAttr = env, &syscall.SysProcAttr{Setpgid: true}
		lines := bufio.NewScanner(must(server.StdoutPipe()))
		testkit.Must(b, server.Start())
		b.Cleanup(func() {
			testkit.Must(b, syscall.Kill(-server.Process.Pid, syscall.SIGKILL))
			_ = server.Wait() // it reports the signal
		})
		for !strings.Contains(lines.Text(), "completed with") {
			if !lines.Scan() {
				b.Fatal("RabbitMQ did not start")
			}
		}
	}
	run(b, exec.Command(programs+"rabbitmqctl", "-q", "await_online_nodes", "3"), env...)
}
