package python

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/security/certs/certstest"
	"github.com/oncemq/oncemq/test/cluster"
	"github.com/oncemq/oncemq/test/jms"
	"github.com/oncemq/oncemq/test/manual"
)

// python returns a command that runs Python with the package and its tests on the path.
func python(t *testing.T, args ...string) *exec.Cmd {
	const program = "../../.cache/proton/bin/python"
	cluster.NeedSetup(t, program)
	cmd := exec.CommandContext(t.Context(), program, append([]string{"-B"}, args...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../python:../../python/tests")
	return cmd
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v", filepath.Base(cmd.Path), err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestPackage(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	nodeCert, nodeKey := ca.Issue("node", "127.0.0.1")
	shopCert, shopKey := ca.Issue("shop", "shop")
	certificates := strings.Join([]string{ca.File, nodeCert, nodeKey, shopCert, shopKey}, ":")
	files := must(filepath.Glob("../../python/tests/test_*.py"))
	if len(files) == 0 {
		t.Fatal("python/tests has no tests")
	}
	for _, file := range files {
		module := strings.TrimSuffix(filepath.Base(file), ".py")
		t.Run(module, func(t *testing.T) {
			t.Parallel()
			cmd := python(t, "-m", "unittest", "-v", module)
			cmd.Env = append(cmd.Env, "ONCEMQ="+cluster.Binary(t), "CERTIFICATES="+certificates)
			run(t, cmd)
		})
	}
}

func TestManualHasTheWorkerAndAnExampleThatRuns(t *testing.T) {
	t.Parallel()
	worker := string(must(os.ReadFile("../../examples/python/worker.py")))
	rest, found := strings.CutPrefix(must(manual.Read("../..", "docs/clients/python.md")).Code("python"), worker)
	if !found {
		t.Fatal("python.md does not open with examples/python/worker.py")
	}
	cmd := python(t, "-c", strings.ReplaceAll(rest, "amqp://127.0.0.1", cluster.Start(t, 1).URLs()))
	if out, err := cmd.CombinedOutput(); string(out) != "two pears committed\n" {
		t.Errorf("the example printed %q: %v", out, err)
	}
}

// Text and bytes go from Go through Python to JMS, and back through Python to Go. Each client builds new messages
// from the values that it reads.
func TestMessagesCrossToGoAndJMS(t *testing.T) {
	t.Parallel()
	c, ctx := cluster.Start(t, 1), t.Context()
	session := must(c.Dial(c.URLs(), nil).OpenSession(ctx, nil))
	sender := must(session.NewSender(ctx, "from-go", nil))
	sent := []*oncemq.Message{oncemq.NewText("zwölf €"), oncemq.NewMessage([]byte{0, 1, 255})}
	for _, m := range sent {
		m.CorrelationID = "c-1"
		m.Properties = map[string]any{"text": "ü", "small": int32(7), "large": int64(1 << 40), "x": 1.5, "yes": true}
		c.Check(sender.Send(ctx, m))
	}
	run(t, python(t, "relay.py", c.URLs(), "from-go", "to-jms"))
	run(t, exec.CommandContext(ctx, "java", "-cp", jms.Classpath(t), "Relay.java", c.URLs(), "to-jms", "from-jms"))
	run(t, python(t, "relay.py", c.URLs(), "from-jms", "to-go"))
	receiver := must(session.NewReceiver(ctx, "to-go", nil))
	for _, want := range sent {
		got := must(receiver.ReceiveNoWait(ctx)).Message
		if !reflect.DeepEqual([]any{got.Value, got.Data, got.CorrelationID, got.Properties},
			[]any{want.Value, want.Data, want.CorrelationID, want.Properties}) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
