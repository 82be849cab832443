package faults

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// TestMain runs the tests in a child process with its own mount and network namespaces, if it may create them.
// It builds the binary first, while it still has the machine's network.
func TestMain(m *testing.M) {
	if name := os.Getenv(program); name != "" {
		os.Exit(runProgram(name))
	}
	if os.Getenv(inNamespacesEnv) != "" {
		if err := raiseLoopback(); err != nil {
			fmt.Fprintln(os.Stderr, "bringing up the loopback device:", err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	if os.Getuid() != 0 {
		os.Exit(m.Run())
	}
	code, err := runInNamespaces()
	if err != nil {
		fmt.Fprintln(os.Stderr, "no namespaces for the tests, so that most are skipped:", err)
		os.Exit(m.Run())
	}
	os.Exit(code)
}

// runInNamespaces runs this program again in new namespaces. It returns an error if that is not possible.
func runInNamespaces() (code int, err error) {
	dir, err := os.MkdirTemp("", "oncemq-faults-bin")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	binary, err := publicCopy(dir)
	if err != nil {
		return 0, err
	}
	runtime.LockOSThread() // the child gets its death signal when this thread ends
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), inNamespacesEnv+"=1", "ONCEMQ="+binary)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		return 0, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

// publicCopy copies the binary into dir for nodes that run as other users, who may not be able to read the checkout.
func publicCopy(dir string) (path string, err error) {
	binary, err := cluster.Build()
	if err != nil {
		return "", err
	}
	content, err := os.ReadFile(binary)
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, "oncemq")
	return path, errors.Join(os.WriteFile(path, content, 0o755), os.Chmod(dir, 0o755))
}

// raiseLoopback does the same as "ip link set lo up".
func raiseLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	req, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	req.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, req)
}
