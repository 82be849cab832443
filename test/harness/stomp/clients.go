// Package stomp runs programs with the STOMP clients for Node.js and Python.
package stomp

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// tools is where "make setup-tests" installs the clients, seen from a package of tests.
const tools = "../../../.cache/stomp"

// Node returns an unstarted command that runs a JavaScript file. The file can import stompjs and ws, and the modules of
// examples/javascript as if they were beside it.
func Node(t testing.TB, file string, args ...string) *exec.Cmd {
	t.Helper()
	cluster.NeedSetup(t, tools+"/ready")
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	// Node.js looks for packages beside the file, so it runs a copy.
	dir := t.TempDir()
	example, err := filepath.Glob("../../../examples/javascript/*.js*")
	check(err)
	for _, source := range append(example, file) {
		text, err := os.ReadFile(source)
		check(err)
		check(os.WriteFile(filepath.Join(dir, filepath.Base(source)), text, 0o600))
	}
	modules, err := filepath.Abs(tools + "/node_modules")
	check(err)
	check(os.Symlink(modules, dir+"/node_modules"))
	return Command("node", append([]string{filepath.Join(dir, filepath.Base(file))}, args...)...)
}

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
