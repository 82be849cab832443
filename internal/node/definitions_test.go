package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const productionDefinitions = `
queues: [orders, audit]
policies: {orders: {max-failures: 7}}
routes: {copies: {from: orders, to: audit, copy: true, owner: shop}}
roles: {sender: {grants: {orders: [send]}}}
users: {shop: {roles: [sender]}}
bridges: {out: {from: orders, to: "amqp://127.0.0.1:1/orders"}}
`

// lineFunc receives each line of a log.
type lineFunc func(line string)

func (f lineFunc) Write(b []byte) (int, error) {
	f(string(b))
	return len(b), nil
}

// withDefinitions returns the settings of a --dev node whose definitions file has the given text.
func withDefinitions(t *testing.T, text string) config.Serve {
	t.Helper()
	addrs, err := localcluster.FreeAddrs(2)
	testkit.Must(t, err)
	file := filepath.Join(t.TempDir(), "definitions.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(text), 0o600))
	return config.Serve{
		Data: t.TempDir(), PeerListen: "127.0.0.1:0", Listen: addrs[0], Admin: addrs[1], Dev: true, Definitions: file,
	}
}

// definitionsWhenReady runs a node until its ready line, and returns what it had then.
func definitionsWhenReady(t *testing.T, cfg config.Serve, log io.Writer) (have *definitions.File) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	exportErr := errors.New("the node was never ready")
	ready := lineFunc(func(string) {
		have, exportErr = definitions.Export(ctx, adminapi.Client{Addr: cfg.Admin})
		cancel()
	})
	testkit.Must(t, Serve(ctx, Options{Config: cfg, Ready: ready, Logger: slog.New(slog.NewTextHandler(log, nil))}))
	testkit.Must(t, exportErr)
	return have
}

func TestDefinitionsAreAppliedWithoutUsersAndBridgesAndPruneNothing(t *testing.T) {
	cfg := withDefinitions(t, productionDefinitions)
	var log logBuffer
	have := definitionsWhenReady(t, cfg, &log)
	if len(have.Policies) != 1 || len(have.Routes) != 1 || have.Routes["copies"].Owner != "" ||
		len(have.Users)+len(have.Roles)+len(have.Bridges) != 0 {
		t.Errorf("the node has %+v", have)
	}
	if !log.has("users, roles, bridges and all owners are skipped") {
		t.Errorf("the log does not say what was skipped:\n%s", &log.text)
	}

	testkit.Must(t, os.WriteFile(cfg.Definitions, []byte("queues: [bills]"), 0o600))
	have = definitionsWhenReady(t, cfg, io.Discard)
	if want := []string{"audit", "bills", "orders"}; !slices.Equal(slices.Sorted(slices.Values(have.Queues)), want) {
		t.Errorf("after a start with another file, the queues are %q, want %q", have.Queues, want)
	}
}

func TestNodeAdmitsNoClientAndIsNotReadyBeforeItsDefinitions(t *testing.T) {
	cfg := withDefinitions(t, productionDefinitions)
	looks := 0
	definitionsWhenReady(t, cfg, lineFunc(func(line string) {
		if !strings.Contains(line, "config.definitions") {
			return
		}
		looks++
		if conn, err := net.Dial("tcp", cfg.Listen); err == nil {
			t.Errorf("a client was admitted at %s (%v)", line, conn.Close())
		}
		err := adminapi.Call(t.Context(), cfg.Admin, http.MethodGet, "/readyz", nil, nil)
		if err == nil || !strings.Contains(err.Error(), errDefining.Error()) {
			t.Errorf("/readyz answered %v at %s", err, line)
		}
	}))
	if looks != 1 {
		t.Errorf("the node has logged its definitions %d times, want once", looks)
	}
}

func TestBadDefinitionsFailTheCheckAndTheStartWithTheirLine(t *testing.T) {
	cfg := withDefinitions(t, "queues: [orders]\npolicies:\n  orders: {max-failures: often}\n")
	logger := slog.New(slog.DiscardHandler)
	_, checkErr := Check(t.Context(), cfg, logger)
	for _, err := range []error{checkErr, Serve(t.Context(), Options{Config: cfg, Logger: logger})} {
		if !errors.Is(err, config.ErrUsage) || !strings.Contains(err.Error(), "definitions.yaml: line 3: ") {
			t.Errorf("got %v, want wrong usage in line 3", err)
		}
	}
}

func TestANodeStartsWithAnEmptyDefinitionsFile(t *testing.T) {
	for _, text := range []string{"", "# nothing yet\n"} {
		if have := definitionsWhenReady(t, withDefinitions(t, text), io.Discard); len(have.Queues) != 0 {
			t.Errorf("the node has %+v", have)
		}
	}
}
