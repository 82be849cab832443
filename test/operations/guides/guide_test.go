//go:build linux

package guides

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

const (
	firstHour  = "docs/start/first-hour.md"
	threeNodes = "docs/start/three-nodes.md"
	recovery   = "docs/operations/recovery.md"
	// These pages need the real brokers, so test/operations/bridge runs them.
	movingIn = "docs/moving/"
)

// underLoad are the pages that continue the three-node tutorial while clients work, in their order.
var underLoad = []string{"docs/operations/upgrade.md", "docs/operations/cluster.md", "docs/operations/backup.md"}

// guide returns the commands of the given pages as one script.
func guide(paths ...string) string {
	script := "set -v\n"
	for _, path := range paths {
		commands := commandsOf(must(manual.Read(root, path)))
		if commands == "" {
			panic(path + " has no commands")
		}
		script += commands
	}
	return script
}

// commandsOf returns a page's commands. Where the page shows a command's output, they run it again and compare that.
func commandsOf(page manual.Page) (script string) {
	var last string
	for _, block := range page.Blocks {
		switch block.Language {
		case "sh":
			script += block.Code
			lines := strings.Split(strings.TrimSpace(block.Code), "\n")
			last = lines[len(lines)-1]
		case "output":
			script += "shown=$(cat <<'OUTPUT'\n" + block.Code + "OUTPUT\n)\n"
			script += `eventually prints "$shown" ` + last + "\n"
		}
	}
	return script
}

func TestOutputMayDifferOnlyInNumbersAndFurtherLines(t *testing.T) {
	enter(t)
	sh(t, `says 'exit 0' prints 'mq1  leads 1.8ms 56.6MiB' printf 'mq2 up\nmq3 leads 950µs 1.0GiB\n'
		says 'not printed: mqN leads.*exit 1' prints 'mq1 leads' echo 'mq1 up'
		says 'exit 1' prints $'mq1 up\nmq2 up' echo 'mq1 up'`)
}

// shortened makes the benchmarks and the demo of a script brief in the fast form. They take all the CPU time they get.
func shortened(script string) string {
	brief := strings.NewReplacer(
		"--duration 1s", "--duration 200ms",
		"--messages 10000", "--messages 1000",
		"oncemq bench all --short", // without --short, a missed target gives status 2
		"says 'exit 0| 0 operations failed.exit 2' oncemq bench all --rounds 1 --duration 100ms",
		"demo --duration 5s", "demo --duration 1s --rate 50",
	)
	return testkit.ByForm(brief.Replace(script), script)
}

// recipesHaveWorked checks what the password change and the page about teams promise.
const recipesHaveWorked = `
says 'exit 0' oncemq msg import parcels.none /dev/null --user anna --password-file anna.new
says 'were refused.*exit 1' oncemq msg import parcels.none /dev/null --user anna --password-file anna.password
says '^depot.parcels.exit 0' oncemq queue ls -o name --admin-token-file dora.token
says 'permission.*exit 1' oncemq limit set depot-scanner queues=1000 --admin-token-file dora.token
`

// TestSingleNodeGuidesRun runs the first tutorial and, in its shell, every guide that no other test runs.
func TestSingleNodeGuidesRun(t *testing.T) {
	enter(t)
	paths := []string{firstHour}
	elsewhere := append([]string{"README.md", firstProgram, firstHour, threeNodes, recovery, standbySite}, underLoad...)
	elsewhere = append(elsewhere, productionGuide, splitGuide)
	for _, page := range must(manual.Guides(root)) {
		if page.Code("sh") != "" && !slices.Contains(elsewhere, page.Path) && !strings.HasPrefix(page.Path, movingIn) {
			paths = append(paths, page.Path)
		}
	}
	t.Log(sh(t, shortened(guide(paths...))+recipesHaveWorked))
}

func TestClusterGuidesRunUnderLoad(t *testing.T) {
	enter(t)
	forcedRecovery := must(manual.Read(root, recovery)).In("sh")[0].Code // rescue_test.go runs the rest
	const installNew = "PATH=$(dirname $NEW):$PATH\n"
	const invoiceIsBack = "says 'invoice-17.*invoice 17' oncemq msg browse invoices\n"
	t.Log(sh(t, guide(threeNodes)+"mkfifo loaded; $TEST_BINARY load > loaded & load=$!; read < loaded\n"+
		installNew+guide(underLoad...)+invoiceIsBack+"kill $load; wait $load\n"+forcedRecovery))
}

func TestExamplesOfHelp(t *testing.T) {
	testkit.LongOnly(t)
	enter(t)
	t.Log(sh(t, "set -v\n"+shortened(fileText(root+"/internal/cli/examples.sh"))))
}

// Each block of commands in a help text must start a node that becomes ready. The reference has all these texts.
func TestCommandsInHelpTextsRun(t *testing.T) {
	enter(t)
	var scripts []string
	for _, block := range must(manual.Read(root, "docs/reference/commands.md")).In("text") {
		if strings.Contains(block.Code, "  oncemq ") {
			scripts = append(scripts, block.Code)
		}
	}
	if len(scripts) < 2 {
		t.Fatalf("found only these blocks: %q", scripts)
	}
	for _, script := range scripts {
		t.Chdir(t.TempDir())
		// The last command may run in the foreground. Each block has its own processes, so that its nodes end with it.
		t.Setenv("BLOCK", strings.TrimSpace(script)+" &\noncemq check ready --wait 2m")
		sh(t, `unshare --pid --fork --kill-child --mount-proc bash -ec "$BLOCK"`)
	}
}

// As in compose.yaml and the Helm chart, the nodes' settings differ only in their names and addresses. A second
// start changes nothing.
func TestContainersFindEachOther(t *testing.T) {
	testkit.LongOnly(t)
	enter(t)
	sh(t, `for round in 1 2; do
		for n in 3 2 1; do
			printf "name: mq$n\ndata: mq$n\nlisten: 127.0.0.$n:5672\nadmin: 127.0.0.$n:8161\npeer-listen: 127.0.0.$n:5673\n" \
				> $n.yaml
			ONCEMQ_BOOTSTRAP=mq1 ONCEMQ_JOIN_TOKEN_FILE=$n.token oncemq serve -c $n.yaml &
		done
		oncemq check ready -c 1.yaml --wait 2m
		for n in 2 3; do
			test -e $n.token || oncemq cluster token -c 1.yaml > $n.token
			oncemq check ready -c $n.yaml --wait 2m
		done
		says 'OK.*3 of 3' oncemq check cluster -c 3.yaml --wait 2m
		kill $(jobs -p); wait
	done`)
}

// actor is the client that examples.sh needs. It stays connected until SIGTERM.
func actor() {
	until, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	c := must(oncemq.Dial(ctx, "amqp://127.0.0.1",
		&oncemq.Config{ClientID: "till-1", Credentials: oncemq.Credentials{User: "shop", Password: "s3cret"}}))
	s := must(c.OpenSession(ctx, nil))
	check(must(must(s.NewReceiver(ctx, "orders", &oncemq.ReceiverOptions{Prefetch: 1})).Receive(ctx)).Reject(ctx,
		"sold out"))
	check(must(s.NewReceiver(ctx, "topic://prices",
		&oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{Name: "till", Durable: true}})).Close(ctx))
	for _, xid := range []oncemq.XID{"sale-1", "sale-2"} {
		tx := must(s.Begin(ctx))
		check(tx.Send(ctx, must(s.Sender(ctx, "orders")), oncemq.NewText("plums")))
		check(tx.Prepare(ctx, xid))
	}
	fmt.Println()
	<-until.Done()
}

// load runs the clients of three-nodes.md until SIGTERM. Each order must become one receipt, and any error
// other than a rollback ends the process.
func load() {
	session := func(user, urls string) *oncemq.Session {
		_, s := tutorialSession(user, urls)
		return s
	}
	until, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	var rolledBack atomic.Int64
	sent := make(chan int64, 50)
	go func() {
		defer close(sent)
		orders := must(session("shop", "amqps://127.0.0.1,127.0.0.2").Sender(ctx, "orders"))
		for i := int64(1); until.Err() == nil; i++ {
			check(orders.Send(ctx, &oncemq.Message{Value: i}))
			sent <- i
			cluster.Hold(testkit.ByForm(50*time.Millisecond, 0))
		}
	}()
	go func() {
		s := session("billing", "amqps://127.0.0.2,127.0.0.3")
		for in, out := must(s.NewReceiver(ctx, "orders", nil)), must(s.Sender(ctx, "receipts")); ; {
			d := must(in.Receive(ctx))
			if err := s.InTx(ctx, func(tx *oncemq.Tx) error {
				return errors.Join(tx.Accept(d),
					tx.Send(ctx, out, d.Message))
			}); errors.Is(err, oncemq.ErrRolledBack) {
				rolledBack.Add(1)
			} else {
				check(err)
			}
		}
	}()
	receipts, got := must(session("shop", "amqps://127.0.0.3,127.0.0.1").NewReceiver(ctx, "receipts", nil)), map[any]bool{}
	for i := range sent {
		d := must(receipts.Receive(ctx))
		check(d.Accept(ctx))
		if got[d.Message.Value] {
			panic(fmt.Sprint("a second receipt of ", d.Message.Value))
		}
		got[d.Message.Value] = true
		if i == 1 {
			fmt.Println()
		}
	}
	if d, err := receipts.ReceiveNoWait(ctx); !errors.Is(err, oncemq.ErrNoMessage) {
		panic(fmt.Sprint(d, err))
	}
	fmt.Fprintf(os.Stderr, "load: %d orders, one receipt each; %d transactions rolled back, no other error\n", len(got),
		rolledBack.Load())
}

// BenchmarkTLS compares the guide's cluster, which has TLS for clients and peers, SCRAM and grants, with one
// that has none of them. It reports the median of 5 interleaved pairs.
func BenchmarkTLS(b *testing.B) {
	enter(b)
	out := sh(b, guide(threeNodes)+`set +v
	oncemq grant set shop 'bench.#=send,consume,create'
	for n in 1 2 3; do
		oncemq serve --dev --node $n --data plain$n --listen 127.0.1.$n:5672 --admin 127.0.1.$n:8161 \
			--peers 1=127.0.1.1:5673,2=127.0.1.2:5673,3=127.0.1.3:5673 &
	done
	plain="--admin 127.0.1.1:8161"
	oncemq check cluster $plain --wait 2m; oncemq cluster transfer 1 $plain; oncemq cluster transfer 1
	for work in transfer send; do for pair in 1 2 3 4 5; do
		oncemq bench $work --json --duration 3s --urls amqps://127.0.0.1 --ca ca.pem \
			--user shop --password-file shop.password; oncemq queue rm bench --yes
		oncemq bench $work --json --duration 3s --urls amqp://127.0.1.1; oncemq queue rm bench --yes $plain
	done; done`)
	rates := regexp.MustCompile(`"per_s":([\d.]+)`).FindAllStringSubmatch(out, -1)
	for i, work := range []string{"transfer", "send"} {
		var ratios []float64
		for pair := range slices.Chunk(rates[10*i:10*i+10], 2) {
			ratios = append(ratios, must(strconv.ParseFloat(pair[0][1], 64))/must(strconv.ParseFloat(pair[1][1], 64)))
		}
		slices.Sort(ratios)
		b.Logf("%s: %.2f", work, ratios)
		b.ReportMetric(ratios[2], work+"-tls/plain")
	}
}
