package security

import (
	"crypto/rand"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"filippo.io/age"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestEncryptedBackupOpensOnlyWithItsKeys(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	const body = "a confidential order"
	n.cli("queue create q")
	n.cli("msg send q", body)
	key := must(age.GenerateHybridIdentity())
	spare := must(age.GenerateHybridIdentity())
	keyFile := file(t, "# a comment\r\n"+key.String()+"\r\n")
	dir := t.TempDir()
	backup := filepath.Join(dir, "oncemq-20260102-000000.backup.age")

	for _, wrong := range []string{"", key.String()} {
		want(t, failure(n.try("backup create", backup, "--recipient", wrong)), "want a public key")
	}
	if strings.Contains(n.printed, key.String()) {
		t.Error("an error shows the private key")
	}
	n.cli("backup create", backup, "--recipient", key.Recipient().String(), "--recipient", spare.Recipient().String())
	streamed, _, err := cluster.Run(t, "", "backup", "create", "-", "-c", n.config,
		"--recipient="+key.Recipient().String())
	check(err)
	stranger := file(t, must(age.GenerateHybridIdentity()).String())
	for _, text := range []string{streamed, string(must(os.ReadFile(backup)))} {
		if strings.Contains(text, body) {
			t.Error("the backup has a message in clear")
		}
		want(t, must(run(t, "backup verify --identity", keyFile, file(t, text))), "intact")
		want(t, failure(run(t, "backup verify", file(t, text))), "--identity")
		want(t, failure(run(t, "backup verify --identity", stranger, file(t, text))), "not for a key")
		want(t, failure(run(t, "backup verify --identity", keyFile, file(t, text[:len(text)-1]))), "decrypt")
	}

	n.cli("backup create", filepath.Join(dir, "oncemq-20260101-000000.backup"))
	want(t, must(run(t, "backup prune --keep 1", dir)), "deleted 1")

	check(n.Stop(syscall.SIGKILL))
	n.configure(settings{"data": t.TempDir()})
	must(run(t, "backup restore", backup, "--data", n.settings["data"], "--identity", file(t, spare.String())))
	n.serve()
	want(t, string(n.next("q").Body), body)
}

func TestInterruptedBackupLeavesNoClearCopy(t *testing.T) {
	t.Parallel()
	n := start(t, nil)
	n.cli("queue create q")
	body := make([]byte, 500<<10)
	for range 4 { // more than a pipe holds
		must(rand.Read(body))
		_, _, err := cluster.Run(t, string(body), "msg", "send", "q", "-c", n.config)
		check(err)
	}
	recipient := must(age.GenerateHybridIdentity()).Recipient().String()
	for _, stop := range []os.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		if signal.Ignored(stop) { // the tests run under nohup
			continue
		}
		temp := t.TempDir()
		cmd := exec.CommandContext(t.Context(), cluster.Binary(t), "backup", "create", "-", "-c", n.config,
			"--recipient", recipient, "--keep-free", "0")
		cmd.Env = append(os.Environ(), "TMPDIR="+temp)
		out := must(cmd.StdoutPipe())
		check(cmd.Start())
		must(io.CopyN(io.Discard, out, 256<<10))
		n.await("the temporary copy", func() bool { return len(must(os.ReadDir(temp))) > 0 })
		check(cmd.Process.Signal(stop))
		err := cmd.Wait()
		if left := must(os.ReadDir(temp)); err == nil || len(left) > 0 {
			t.Errorf("%v: the command ended with %v, and left %v", stop, err, left)
		}
	}
}
