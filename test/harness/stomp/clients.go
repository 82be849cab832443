// Package stomp runs programs with the STOMP clients for Node.js and Python.
package stomp

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// tools is where "make setup-tests" installs the clients, seen from a package of tests.
const tools = "../../../.cache/stomp"

// Python returns an unstarted command that runs a Python file which imports stomp.py.
func Python(t *testing.T, file string, args ...string) *exec.Cmd {
	t.Helper()
	cluster.NeedSetup(t, tools+"/ready")
	cmd := Command("../../../.cache/proton/bin/python", append([]string{"-B", file}, args...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+tools+"/python")
	return cmd
}

// Command returns a command whose process dies with the test.
func Command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}
