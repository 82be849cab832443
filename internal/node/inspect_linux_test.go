package node

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestRestartIsJudgedByThePresentFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca := certstest.New(t)
	cert, key := ca.Issue("own", "127.0.0.1")
	otherCert, otherKey := ca.Issue("other", "127.0.0.1")
	strangeCert, strangeKey := ca.Issue("strange", "127.0.0.9")
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer func() { _ = taken.Close() }()
	testkit.Must(t, syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	data := t.TempDir()
	good := fmt.Sprintf("data: %s\nlisten-tls: 127.0.0.1:0\ntls-cert: %s\ntls-key: %s\nmemory: 1GiB\n", data, cert, key)
	running := Options{Sources: config.Sources{File: filepath.Join(dir, "oncemq.yaml")}}
	testkit.Must(t, os.WriteFile(running.Sources.File, []byte(good), 0o600))
	running.Values, err = running.Sources.Load()
	testkit.Must(t, err)
	running.Config, err = running.Values.Parse()
	testkit.Must(t, err)
	running.Logger = slog.New(slog.DiscardHandler)
	testkit.Must(t, running.startProcess())
	pair := func(cert, key string) string { return cert + "\ntls-key: " + key }

	for _, c := range []struct{ old, edited, unknown, fault string }{
		{"1GiB", "2GiB", "", "<nil>"},
		{"memory: 1GiB", "audit-log: pipe", "", "<nil>"},
		{key, "pipe", "its tls-key is a pipe", "<nil>"},
		{key, otherKey, "", "does not match"},
		{"memory", "memroy", "", "no setting"},
		{data, "elsewhere", "", "data now names"},
		{"127.0.0.1:0", taken.Addr().String(), "", "in use"},
		{pair(cert, key), pair(otherCert, otherKey), "tls-cert tls-key", "<nil>"},
		{pair(cert, key), pair(strangeCert, strangeKey), "tls-cert tls-key", "does not name"},
		{"memory: 1GiB", "advertise-tls: 127.0.0.9:5671", "advertise-tls", "does not name"},
		{"memory: 1GiB", "protocols: amqp", "protocols", "<nil>"},
	} {
		testkit.Must(t, os.WriteFile(running.Sources.File, []byte(strings.Replace(good, c.old, c.edited, 1)), 0o600))
		var found adminapi.Inspection
		err := checkRestart(t.Context(), &running, &found)
		unknown := found.StartUnknown + strings.Join(found.Pending, " ")
		if unknown != c.unknown || !strings.Contains(fmt.Sprint(err), c.fault) {
			t.Errorf("with %s: %q, %v; want %q, %s", c.edited, unknown, err, c.unknown, c.fault)
		}
	}
}
