package python

import (
	"context"
	"flag"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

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

// certificates returns the environment variable that test_connect.py needs.
func certificates(t *testing.T) string {
	ca := certstest.New(t)
	nodeCert, nodeKey := ca.Issue("node", "127.0.0.1")
	shopCert, shopKey := ca.Issue("shop", "shop")
	return "CERTIFICATES=" + strings.Join([]string{ca.File, nodeCert, nodeKey, shopCert, shopKey}, ":")
}

var only = flag.String("only", "", "run only the tests of python/tests whose names contain this")

func TestPackage(t *testing.T) {
	t.Parallel()
	files := must(filepath.Glob("../../../python/tests/test_*.py"))
	if len(files) == 0 {
		t.Fatal("python/tests has no tests")
	}
	for _, file := range files {
		module := strings.TrimSuffix(filepath.Base(file), ".py")
		t.Run(module, func(t *testing.T) {
			t.Parallel()
			cmd := cluster.Python(t, "-m", "unittest", "-v", module)
			if *only != "" {
				cmd.Args = append(cmd.Args, "-k", *only)
			}
			cmd.Env = append(cmd.Env, certificates(t))
			run(t, cmd)
		})
	}
}

func TestReleasedTestsStillPass(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	// released.py resolves links, and pytest ignores only a path that is spelled the same.
	tests := must(filepath.EvalSymlinks(oldversions.Tree(t, oldversions.Last()) + "/python/tests"))
	cmd := cluster.Python(t, "released.py", tests, "--ignore", tests+"/database") // test/guarantees/database runs those
	cmd.Env = append(cmd.Env, certificates(t))
	run(t, cmd)
}

// Text and bytes go from Go through Python to JMS, and back through Python to Go. Each client builds new messages
// from the values that it reads.
func TestMessagesCrossToGoAndJMS(t *testing.T) {
	testkit.LongOnly(t)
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
	run(t, cluster.Python(t, "relay.py", c.URLs(), "from-go", "to-jms"))
	run(t, exec.CommandContext(ctx, "java", "-cp", jms.Classpath(t), "Relay.java", c.URLs(), "to-jms", "from-jms"))
	run(t, cluster.Python(t, "relay.py", c.URLs(), "from-jms", "to-go"))
	receiver := must(session.NewReceiver(ctx, "to-go", nil))
	for _, want := range sent {
		got := must(receiver.ReceiveNoWait(ctx)).Message
		if !reflect.DeepEqual([]any{got.Value, got.Data, got.CorrelationID, got.Properties},
			[]any{want.Value, want.Data, want.CorrelationID, want.Properties}) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestRequestsCarryPythonsTypesToGoAndJMS(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c := cluster.Start(t, 1)
	client := c.Dial(c.URLs(), nil)
	var others sync.WaitGroup
	defer others.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	echo := func(_ context.Context, _ *oncemq.Tx, d *oncemq.Delivery) (*oncemq.Message, error) {
		return &oncemq.Message{Value: d.Message.Value, Properties: d.Message.Properties}, nil
	}
	others.Go(func() { _ = oncemq.Reply(ctx, client, "go", 1, echo) }) // values.py fails without its reply
	java := exec.CommandContext(ctx, "java", "-cp", jms.Classpath(t), "EchoTypes.java", c.URLs())
	java.Stderr = t.Output()
	others.Go(func() { _ = java.Run() })
	replies := make(chan any, 1)
	requester := must(client.NewRequester(ctx, "python"))
	others.Go(func() {
		if reply, err := requester.Request(ctx, oncemq.NewText("values?")); err != nil {
			replies <- err
		} else {
			replies <- reply.Value
		}
	})
	run(t, cluster.Python(t, "values.py", c.URLs()))
	want := map[string]any{"time": time.UnixMilli(1_000_000_500), "price": "12.50", "uuid": oncemq.UUID{15: 1}}
	if got := <-replies; !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}
