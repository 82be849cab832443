//go:build linux

package guides

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

const splitGuide = "docs/operations/split.md"

// Both queues have a backlog, the shop keeps sending, and a node of each cluster is killed while the bridges run.
func TestSplitGuideMovesEachMessageOnceAndInOrder(t *testing.T) {
	enter(t)
	steps := must(manual.Read(root, splitGuide)).In("sh")
	t.Log(sh(t, strings.Join([]string{
		guide(threeNodes),
		`coproc "$TEST_BINARY" split`,
		`programs() { echo "$1" >&${COPROC[1]}; read -u ${COPROC[0]}; }`,
		"programs start",
		steps[0].Code,
		steps[1].Code,
		"programs move-worker",
		"kill -9 ${pid[1]} ${pid[6]}; wait ${pid[1]} ${pid[6]} || true; start 1; start 6",
		"programs stop-shop",
		steps[2].Code,
		"programs move-shop",
		steps[3].Code,
		"programs verify",
		`no_bridge() { names=$(oncemq bridge ls -o name $new) && test -z "$names"; }; eventually no_bridge`,
		"says '^exit 0' oncemq queue ls -o name -c mq2.yaml",
	}, "\n")))
}

// splitPrograms are the shop and the worker of split.md. They carry out and answer each line of standard input.
func splitPrograms() {
	const oldCluster, newCluster, batch = "amqps://127.0.0.1,127.0.0.2,127.0.0.3", "amqps://127.0.0.6", 20
	var sent int64
	var stopShop func()
	startShop := func(urls string) {
		c, s := tutorialSession("shop", urls)
		orders := must(s.Sender(ctx, "orders"))
		send := func() {
			check(orders.Send(ctx, &oncemq.Message{Value: sent}))
			sent++
		}
		for range 3 * batch {
			send()
		}
		running, stop := context.WithCancel(ctx)
		closed := make(chan error)
		go func() {
			for running.Err() == nil {
				send()
				cluster.Hold(50 * time.Millisecond)
			}
			closed <- c.Close(ctx)
		}()
		stopShop = func() {
			stop()
			check(<-closed)
		}
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println() {
		switch lines.Text() {
		case "start":
			startShop(oldCluster)
			writeReceipts(oldCluster, batch)
		case "move-worker":
			writeReceipts(newCluster, batch)
		case "stop-shop":
			stopShop()
		case "move-shop":
			startShop(newCluster)
		case "verify":
			stopShop()
			writeReceipts(newCluster, sent-2*batch)
			wantOnlyReceipts(newCluster, sent)
		}
	}
}

// tutorialSession connects as a user of three-nodes.md.
func tutorialSession(user, urls string) (*oncemq.Client, *oncemq.Session) {
	who := oncemq.Credentials{User: user, Password: strings.TrimSpace(fileText(user + ".password"))}
	c := must(oncemq.Dial(ctx, urls, &oncemq.Config{CAFile: "ca.pem", Credentials: who}))
	return c, must(c.OpenSession(ctx, nil))
}

// writeReceipts turns count orders into receipts, in one transaction.
func writeReceipts(urls string, count int64) {
	c, s := tutorialSession("billing", urls)
	in, out := must(s.NewReceiver(ctx, "orders", nil)), must(s.Sender(ctx, "receipts"))
	tx := must(s.Begin(ctx))
	for range count {
		d := must(in.Receive(ctx))
		check(errors.Join(tx.Accept(d), tx.Send(ctx, out, &oncemq.Message{Value: d.Message.Value})))
	}
	check(tx.Commit(ctx))
	check(c.Close(ctx))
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
