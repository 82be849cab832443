package workers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
)

func TestMain(m *testing.M) {
	if urls := os.Getenv("GUESSING_WORKER"); urls != "" {
		guess(urls)
		return
	}
	os.Exit(m.Run())
}

// guess is a worker that reports a rollback whenever it lost its connection during the commit, as most clients do.
func guess(urls string) {
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	ctx := context.Background()
	c := must(oncemq.Dial(ctx, urls, &oncemq.Config{Failover: oncemq.Failover{IgnoreServerList: true}}))
	s := must(c.OpenSession(ctx, nil))
	in, out := must(s.NewReceiver(ctx, "orders", nil)), must(s.NewSender(ctx, "receipts", nil))
	for d, err := in.Receive(stopped); err == nil; d, err = in.Receive(stopped) {
		tx := must(s.Begin(ctx))
		must(0, tx.Accept(d))
		must(0, tx.Send(ctx, out, oncemq.NewText(fmt.Sprint("paid: ", d.Message.Value))))
		if node := c.Addr(); tx.Commit(ctx) == nil && c.Addr() == node {
			fmt.Println(committed, d.Message.Value)
		} else {
			fmt.Println(rolledBack, d.Message.Value)
		}
	}
}

func TestGuessedOutcomesAreFound(t *testing.T) {
	t.Parallel()
	result := Run(t, Worker{NewRecognizer: NewAMQP, Command: func(addrs []string) *exec.Cmd {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), "GUESSING_WORKER="+URLs(addrs))
		return cmd
	}}, Plan{Kills: 1})
	if len(result.False) == 0 || len(result.Lost)+len(result.Duplicated) > 0 {
		t.Errorf("got %v; want only false reports", result)
	}
}

func TestReportsAreComparedWithReceipts(t *testing.T) {
	result := compare(6, map[string]int{"1": 1, "3": 2, "4": 1, "5": 1, "6": 1}, `connected
rolled back 1
committed 1
rolled back 2
committed 3
committed 3
rolled back 4
committed 5
committed 5
committed 6
rolled back 6
`)
	var wrong []string
	for _, line := range result.False {
		wrong = append(wrong, line[:1])
	}
	if !slices.Equal(result.Lost, []string{"2"}) || !slices.Equal(result.Duplicated, []string{"3"}) ||
		!slices.Equal(wrong, []string{"4", "5", "6"}) {
		t.Errorf("got %#v", result)
	}
}
