package failover

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

var javaTree = flag.String("jms", "../../../jms", "the built directory jms whose jars are measured")

// client is a row of the table.
type client struct {
	name       string
	command    func(tb testing.TB, s settings) *exec.Cmd
	atFollower bool // otherwise all its connections are at the leader
	// coldNodes lets the failover be the user's first login by PLAIN at its new node, which must then hash the password.
	coldNodes bool
}

var allClients = []client{
	{name: "Go, SCRAM", command: goProgram},
	{name: "Go, SCRAM, at a follower", command: goProgram, atFollower: true},
	{name: "JMS factory, SCRAM", command: factory()},
	{name: "JMS factory, PLAIN", command: factory("amqp.saslMechanisms=PLAIN")},
	{name: "Spring starter, SCRAM", command: starter},
	{name: "Python, PLAIN", command: python},
	{name: "Python, PLAIN, new to the node", command: python, coldNodes: true},
	{name: "Node.js, PLAIN", command: node},
}

func goProgram(testing.TB, settings) *exec.Cmd { return stomp.Command(must(os.Executable())) }

func python(tb testing.TB, _ settings) *exec.Cmd { return cluster.Python(tb, "-B", "committers.py") }

func node(tb testing.TB, _ settings) *exec.Cmd { return stomp.Node(tb, "committers.js") }

// java runs a program with the JVM's default compilers and garbage collector, and with some of our jars.
func java(tb testing.TB, library, classpath string, args ...string) *exec.Cmd {
	cmd := clients.Command(tb, library, append([]string{"-XX:TieredStopAtLevel=4", "-XX:-UseSerialGC"}, args...)...)
	cmd.Env = append(cmd.Environ(), "CLASSPATH="+*javaTree+"/jakarta/target/oncemq-jms.jar"+classpath)
	return cmd
}

// qpidOptions returns the options for each node that both Java clients share.
func qpidOptions(s settings) []string {
	if s.silence == 0 {
		return nil
	}
	// Qpid leaves after one to two such periods.
	return []string{fmt.Sprint("amqp.idleTimeout=", s.silence.Milliseconds()*3/4)}
}

// factory returns our JMS factory, with further options for a login.
func factory(login ...string) func(testing.TB, settings) *exec.Cmd {
	return func(tb testing.TB, s settings) *exec.Cmd {
		options := qpidOptions(s)
		if s.ca != "" {
			options = append(options, "transport.trustStoreLocation="+s.trustStore, "transport.trustStorePassword=changeit")
			options = append(options, login...)
		}
		uri := "failover:(" + s.urls + ")"
		if len(options) > 0 {
			uri += "?failover.nested." + strings.Join(options, "&failover.nested.")
		}
		return java(tb, clients.Qpid, "", "Committers", uri)
	}
}

func starter(tb testing.TB, s settings) *exec.Cmd {
	jar := *javaTree + "/spring/target/oncemq-spring-boot-starter.jar"
	cluster.NeedSetup(tb, jar)
	args := []string{
		"CommittersSpring", "--oncemq.url=" + s.urls + "?" + strings.Join(qpidOptions(s), "&"),
		"--spring.autoconfigure.exclude=org.springframework.boot.artemis.autoconfigure.ArtemisAutoConfiguration," +
			"org.springframework.boot.activemq.autoconfigure.ActiveMQAutoConfiguration",
	}
	if s.ca != "" {
		args = append(args, "--oncemq.user="+user, "--oncemq.password="+s.password, "--oncemq.ssl.bundle=mq",
			"--spring.ssl.bundle.pem.mq.truststore.certificate=file:"+s.ca)
	}
	return java(tb, "boot-4.2.0", ":"+jar+":../../../.cache/clients/"+clients.Qpid+"/*", args...)
}
