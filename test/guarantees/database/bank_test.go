package database

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"sync"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// mockBank answers a call only when the test says so.
type mockBank struct {
	answers chan struct{}

	mu         sync.Mutex
	open, peak int
	calls      map[string]int // by language
}

func (b *mockBank) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	b.open++
	b.peak = max(b.peak, b.open)
	b.calls[r.URL.Path]++
	b.mu.Unlock()
	<-b.answers
}

// answerOne waits until so many calls are open, and then answers one.
func (b *mockBank) answerOne(open int) {
	until(fmt.Sprint(open, " calls are open"), func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.open < open {
			return false
		}
		b.open--
		return true
	})
	b.answers <- struct{}{}
}

// The three services have their default concurrency, so twelve handlers compete for the five places.
func TestBankSeesFiveCallsFromThreeLanguages(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const limit, payouts = 5, 200
	cluster.NeedSetup(t, pythonLibraries)
	stomp.BuildPackage(t)
	b, db := newBroker(t), newDatabase(t, "pgx")
	b.setPolicy("payouts", map[string]any{"max-in-flight": limit})
	bank := &mockBank{answers: make(chan struct{}), calls: map[string]int{}}
	server := httptest.NewServer(bank)
	defer server.Close()
	defer close(bank.answers)

	s := newGoService(t, b.URLs(), db.DSN, oncesql.ServiceOptions{})
	oncesql.Handle(s.Service, "payouts", nil, func(context.Context, pgx.Tx, json.RawMessage) error {
		response, err := server.Client().Get(server.URL + "/go")
		if err != nil {
			return err
		}
		return response.Body.Close()
	})
	check(s.Start(b.ctx))
	for _, cmd := range []*exec.Cmd{
		stomp.Node(t, "bank.js", b.URLs(), db.DSN, server.URL),
		cluster.Python(t, "bank.py", b.URLs(), db.forPython(), server.URL),
	} {
		cmd.SysProcAttr, cmd.Stderr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}, t.Output()
		check(cmd.Start())
		t.Cleanup(func() {
			check(cmd.Process.Kill())
			_ = cmd.Wait() // it reports the kill
		})
	}
	until("all twelve handlers are attached", func() bool {
		var q adminapi.Queue
		err := adminapi.Call(b.ctx, b.Nodes[0].Admin, http.MethodGet, adminapi.Path("queues", "payouts"), nil, &q)
		return err == nil && q.Consumers == 12
	})

	for range payouts {
		b.sendJSON("payouts", "{}")
	}
	for left := payouts; left > 0; left-- {
		bank.answerOne(min(left, limit))
	}
	until("all payouts are consumed", func() bool { return b.depth("payouts") == 0 })
	bank.mu.Lock()
	defer bank.mu.Unlock()
	t.Logf("the peak is %d calls; by language: %v", bank.peak, bank.calls)
	want(t, "the peak", bank.peak, limit)
	want(t, "languages", len(bank.calls), 3)
}
