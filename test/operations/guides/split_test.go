//go:build linux

package guides

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

const splitGuide = "docs/operations/split.md"

// Both queues have a backlog, and a node of each cluster is killed while the bridges run. The shop and the worker stop
// only where the guide says so. The long form then undoes the split.
func TestSplitGuideMovesEachMessageOnceAndInOrder(t *testing.T) {
	enter(t)
	steps := must(manual.Read(root, splitGuide)).In("sh")
	if !testkit.Long() { // an empty node that lists only itself would wait 5 s
		steps[0].Code = strings.Replace(steps[0].Code, "start 6", "oncemq cluster init -c mq6.yaml; start 6", 1)
	}
	move := []string{
		steps[1].Code,
		"programs stop-worker",
		steps[2].Code,
		"programs move-worker",
		"kill -9 ${pid[1]} ${pid[6]}; wait ${pid[1]} ${pid[6]} || true; start 1; start 6",
		"programs stop-shop",
		steps[3].Code,
		"programs move-shop",
		steps[4].Code,
		`no_bridge() { names=$(oncemq bridge ls -o name $new) && test -z "$names"; }; eventually no_bridge`,
		`left=$(oncemq queue ls -o name $old); test -z "$left"`,
	}
	script := append([]string{
		guide(threeNodes),
		`coproc "$TEST_BINARY" split`,
		`programs() { echo "$1" >&${COPROC[1]}; read -u ${COPROC[0]}; }`,
		"programs start",
		steps[0].Code,
	}, move...)
	if testkit.Long() {
		script = append(script,
			"for n in 1 2 3; do echo 'bridge-secrets: bridges' >> mq$n.yaml; oncemq config reload -c mq$n.yaml; done",
			steps[5].Code)
		script = append(script, move...)
	}
	t.Log(sh(t, strings.Join(append(script, "programs verify"), "\n")))
}

// splitPrograms are the shop and the worker of split.md. They carry out and answer each line of standard input.
func splitPrograms() {
	const batch = 20
	here, there := "amqps://127.0.0.1,127.0.0.2,127.0.0.3", "amqps://127.0.0.6"
	var sent, handled atomic.Int64
	var stopShop, stopWorker func()
	startShop := func() {
		c, s := tutorialSession("shop", here)
		orders := must(s.Sender(ctx, "orders"))
		stopShop = keepRunning(c, 4*batch, 50*time.Millisecond, func() {
			check(orders.Send(ctx, &oncemq.Message{Value: sent.Load()}))
			sent.Add(1)
		})
	}
	startWorker := func(atOnce int64) {
		c, s := tutorialSession("billing", here)
		in := must(s.NewReceiver(ctx, "orders", &oncemq.ReceiverOptions{Prefetch: 1})) // so a rollback keeps the order
		out := must(s.Sender(ctx, "receipts"))
		stopWorker = keepRunning(c, atOnce, 200*time.Millisecond, func() { // slower than the shop, to keep a backlog
			if handled.Load() < sent.Load() {
				writeReceipt(s, in, out)
				handled.Add(1)
			}
		})
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println() {
		switch lines.Text() {
		case "start":
			startShop()
			startWorker(batch)
		case "stop-worker":
			stopWorker()
		case "move-worker":
			here, there = there, here
			startWorker(batch)
		case "stop-shop":
			stopShop()
		case "move-shop":
			startShop()
		case "verify":
			stopShop()
			stopWorker()
			startWorker(sent.Load() - handled.Load())
			stopWorker()
			wantOnlyReceipts(here, sent.Load())
		}
	}
}

// keepRunning takes some steps at once, and then one after each pause. stop also closes the client.
func keepRunning(c *oncemq.Client, atOnce int64, pause time.Duration, step func()) (stop func()) {
	for range atOnce {
		step()
	}
	running, cancel := context.WithCancel(ctx)
	closed := make(chan error)
	go func() {
		for running.Err() == nil {
			step()
			cluster.Hold(pause)
		}
		closed <- c.Close(ctx)
	}()
	return func() {
		cancel()
		check(<-closed)
	}
}

// tutorialSession connects as a user of three-nodes.md.
func tutorialSession(user, urls string) (*oncemq.Client, *oncemq.Session) {
	who := oncemq.Credentials{User: user, Password: strings.TrimSpace(fileText(user + ".password"))}
	c := must(oncemq.Dial(ctx, urls, &oncemq.Config{CAFile: "ca.pem", Credentials: who}))
	return c, must(c.OpenSession(ctx, nil))
}

// writeReceipt turns the next order into a receipt. An order whose transaction is rolled back comes again.
func writeReceipt(s *oncemq.Session, in *oncemq.Receiver, out *oncemq.Sender) {
	for {
		d := must(in.Receive(ctx))
		err := s.InTx(ctx, func(tx *oncemq.Tx) error {
			return errors.Join(tx.Accept(d), tx.Send(ctx, out, &oncemq.Message{Value: d.Message.Value}))
		})
		if !errors.Is(err, oncemq.ErrRolledBack) {
			check(err)
			return
		}
	}
}

// wantOnlyReceipts expects the receipts numbered from 0 to count-1, in order, and no other message.
func wantOnlyReceipts(urls string, count int64) {
	_, shop := tutorialSession("shop", urls)
	_, worker := tutorialSession("billing", urls)
	receipts := must(shop.NewReceiver(ctx, "receipts", nil))
	for want := range count {
		d := must(receipts.Receive(ctx))
		if d.Message.Value != want {
			panic(fmt.Sprintf("receipt %v, want %d", d.Message.Value, want))
		}
		check(d.Accept(ctx))
	}
	for _, r := range []*oncemq.Receiver{receipts, must(worker.NewReceiver(ctx, "orders", nil))} {
		if d, err := r.ReceiveNoWait(ctx); !errors.Is(err, oncemq.ErrNoMessage) {
			panic(fmt.Sprint("a message is left: ", d, err))
		}
	}
	fmt.Fprintf(os.Stderr, "split: %d orders, one receipt each, in order\n", count)
}
