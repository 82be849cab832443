package cluster

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Python returns a command that runs the Python of "make setup", or $ONCEMQ_PYTHON if that is set. It finds our package
// and the modules of python/tests. The caller's package must be two levels below the directory test.
func Python(tb testing.TB, args ...string) *exec.Cmd {
	tb.Helper()
	root, err := filepath.Abs("../../..")
	if err != nil {
		tb.Fatal(err)
	}
	interpreter := cmp.Or(os.Getenv("ONCEMQ_PYTHON"), root+"/.cache/proton/bin/python")
	NeedSetup(tb, interpreter)
	cmd := exec.Command(interpreter, args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+root+"/python:"+root+"/python/tests", "ONCEMQ="+Binary(tb),
		"PYTEST_ADDOPTS=-q --tb=short -p no:cacheprovider -p oncemq.pytest_plugin", "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1")
	if os.Getenv("ONCEMQ_PYTHON") == "" {
		// The libraries are installed without byte code, and compiling them takes most of a program's start. So the
		// first program keeps it for the others, outside the checkout, even if the environment says not to.
		cmd.Env = append(cmd.Env, "PYTHONDONTWRITEBYTECODE=", "PYTHONPYCACHEPREFIX="+root+"/.cache/proton/bytecode")
	}
	return cmd
}
