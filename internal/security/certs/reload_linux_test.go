package certs

import (
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestAPipeIsReadOnlyOnce(t *testing.T) {
	t.Parallel()
	pipe := filepath.Join(t.TempDir(), "key.pem")
	testkit.Must(t, syscall.Mkfifo(pipe, 0o600))
	reads := 0
	w, err := watch(slog.New(slog.DiscardHandler), func() (int, error) { reads++; return reads, nil }, pipe)
	testkit.Must(t, err)
	later := time.Now().Add(time.Hour)
	if err := os.Chtimes(pipe, later, later); err != nil { // as writing the key into it does
		t.Fatal(err)
	}
	if got := w.current(later); got != 1 {
		t.Errorf("the pipe was read %d times", got)
	}
}
