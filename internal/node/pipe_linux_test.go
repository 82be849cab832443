package node

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestServeStopsWhileItsCertificateBlocks(t *testing.T) {
	t.Parallel()
	pipe := filepath.Join(t.TempDir(), "cert.pem")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		cfg := config.Serve{TLSCert: pipe, TLSKey: os.DevNull}
		ended <- Serve(ctx, Options{Config: cfg, Logger: slog.New(slog.DiscardHandler)})
	}()
	w, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns once the node has opened it
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Close() }()
	stop()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(testkit.Patience):
		t.Fatal("the node still waits for its certificate")
	}
}

func TestBlockedReloadDoesNotHoldUpShutdown(t *testing.T) {
	t.Parallel()
	reload, p := make(chan os.Signal), &process{logger: slog.New(slog.DiscardHandler)}
	p.mu.Lock() // a reload now blocks, as it does on a pipe
	defer p.mu.Unlock()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		(&Node{opts: Options{Reload: reload, process: p}}).supervise(ctx)
		close(ended)
	}()
	reload <- syscall.SIGHUP
	stop()
	select {
	case <-ended:
	case <-time.After(testkit.Patience):
		t.Fatal("the shutdown waits for the reload")
	}
}
