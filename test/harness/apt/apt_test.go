package apt

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The real apt runs in a folder of its own, which has no packages and no sources.
func privateApt(t *testing.T, packages ...string) (install *exec.Cmd, root string) {
	t.Helper()
	if _, err := exec.LookPath("apt-get"); err != nil {
		t.Skip("needs apt-get")
	}
	root = t.TempDir()
	for _, dir := range []string{
		"var/lib/apt/lists/partial", "var/cache/apt/archives/partial", "var/lib/dpkg", "var/log/apt", "etc/apt/apt.conf.d",
	} {
		testkit.Must(t, os.MkdirAll(filepath.Join(root, dir), 0o755))
	}
	testkit.Must(t, os.WriteFile(root+"/var/lib/dpkg/status", nil, 0o644))
	config := fmt.Sprintf("Dir %q;\nDir::State::status %q;\n", root, root+"/var/lib/dpkg/status")
	testkit.Must(t, os.WriteFile(root+"/apt.conf", []byte(config), 0o644))
	install = exec.CommandContext(t.Context(), "./apt.sh", append([]string{"install"}, packages...)...)
	install.Env = append(os.Environ(), "APT_CONFIG="+root+"/apt.conf")
	return install, root
}

func TestInstallWaitsForEachOfAptsLocks(t *testing.T) {
	for _, name := range []string{"lib/apt/lists/lock", "lib/dpkg/lock-frontend", "cache/apt/archives/lock"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			install, root := privateApt(t)
			lock, err := os.Create(filepath.Join(root, "var", name))
			testkit.Must(t, err)
			testkit.Must(t, syscall.FcntlFlock(lock.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK}))
			pipe, err := install.StdoutPipe()
			testkit.Must(t, err)
			install.Stderr = install.Stdout
			testkit.Must(t, install.Start())

			output := bufio.NewReader(pipe)
			if line, err := output.ReadString('\n'); !strings.HasPrefix(line, "Waiting") || !strings.Contains(line, name) {
				t.Errorf("the first line is %q, %v", line, err)
			}
			testkit.Must(t, lock.Close())
			rest, err := io.ReadAll(output)
			testkit.Must(t, err)
			if err := install.Wait(); err != nil {
				t.Errorf("%v\n%s", err, rest)
			}
		})
	}
}

func TestInstallFailsAtOnceForAnyOtherReason(t *testing.T) {
	install, _ := privateApt(t, "no-such-package")
	if out, err := install.CombinedOutput(); err == nil || !strings.Contains(string(out), "no-such-package") {
		t.Errorf("%v\n%s", err, out)
	}
}
