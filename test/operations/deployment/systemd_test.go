package deployment

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// systemd's watchdog sends SIGABRT. The node must not end with a status that the unit takes for invalid settings.
func TestCrashedNodeIsOneThatSystemdRestarts(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	m := dep.bootstrap()
	if err := m.cmd.Process.Signal(syscall.SIGABRT); err != nil {
		t.Fatal(err)
	}
	_ = m.cmd.Wait()
	ended := m.cmd.ProcessState
	if status := ended.Sys().(syscall.WaitStatus); !status.Signaled() || status.Signal() != syscall.SIGABRT {
		t.Errorf("the node ended with %v, want SIGABRT", ended)
	}
	if log := must(os.ReadFile(m.log))(t); !strings.Contains(string(log), "goroutine ") {
		t.Error("the log has no stack traces")
	}
	unit := must(os.ReadFile("../../../packaging/oncemq.service"))(t)
	deciding := regexp.MustCompile(`(?m)^(Restart|RestartPreventExitStatus|SuccessExitStatus)=.*`)
	got := deciding.FindAllString(string(unit), -1)
	if want := []string{"Restart=on-failure", "RestartPreventExitStatus=2"}; !slices.Equal(got, want) {
		t.Errorf("the unit has %q, want %q", got, want)
	}
	m.serve()
	m.await("after the crash", voters(1))
}

// Every command that opens or creates a data directory works below a directory that it may not list.
func TestParentDirectoryIsNotReadable(t *testing.T) {
	t.Parallel()
	dep := newDeployment(t)
	if os.Geteuid() == 0 {
		if _, err := exec.LookPath("setpriv"); err != nil {
			testkit.Lacks(t, "root can read every directory, and there is no setpriv to drop that")
		}
		dep.wrap = []string{"setpriv", "--bounding-set=-dac_override,-dac_read_search"}
	}
	chmod := func(mode os.FileMode) {
		if err := os.Chmod(dep.dir, mode); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { chmod(0o700) })
	chmod(0o311) // gives the owner what 0733 gives to others
	if list := append(slices.Clone(dep.wrap), "ls", dep.dir); exec.Command(list[0], list[1:]...).Run() == nil {
		t.Fatal("the directory can be listed")
	}
	m := dep.bootstrap()
	dep.join(m, 2)
	m.await("a second member", func(c *adminapi.Cluster) bool { return len(c.Members) == 2 && c.Members[1].Up })
	file, restored := filepath.Join(dep.dir, "backup"), filepath.Join(dep.dir, "new", "restored")
	dep.must("", "backup", "create", file, "--admin", m.adminAddr, "--admin-token-file", m.data()+"/admin.token")
	dep.must("", "backup", "restore", file, "--data", restored)

	m.stop(syscall.SIGTERM)
	chmod(0o111) // the same for 0711
	dep.must("", "fsck", m.data())
	dep.must("", "recover", "--force-new-cluster", "--yes", "--data", m.data())
	m.serve()
	m.await("alone again", voters(1))
}
