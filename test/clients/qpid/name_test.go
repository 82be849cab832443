package qpid

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const namelessProgram = `class Till {
    public static void main(String[] args) throws Exception {
        new io.github.oncemq.jms.OncemqConnectionFactory(args[0]).createConnection().start();
        System.out.println("connected");
        System.in.read();
    }
}`

func TestProgramThatRunsFromItsSourceIsNamedAfterThatFile(t *testing.T) {
	t.Parallel()
	broker := cluster.Start(t, 1)
	source := filepath.Join(t.TempDir(), "Till.java")
	testkit.Must(t, os.WriteFile(source, []byte(namelessProgram), 0o600))
	cmd := clients.Command(t, clients.Qpid, source, broker.URLs())
	cmd.Env = append(cmd.Environ(), "CLASSPATH=../../../jms/jakarta/target/oncemq-jms.jar")
	clients.StartCommand(t, cmd).Expect("connected")
	if listed := cluster.CLI(t, broker.Leader().Admin, "", "conn", "ls"); !strings.Contains(listed, "Till.java") {
		t.Errorf("the name is missing:\n%s", listed)
	}
}
