package localcluster

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// Process is a program that runs beside a cluster, and can be killed and restarted like a node. On Linux it
// dies with its parent. It is not safe for concurrent use.
type Process struct {
	// Args are the program and its arguments; Env is added to this process's environment.
	Args, Env []string
	// Log is the file that its output is appended to.
	Log string
	// User, if not 0, is the ID of the user and group that run the program. Only root may set it.
	User uint32

	cmd   *exec.Cmd
	ended chan struct{}
}

// Start starts the program, which must not be running.
func (p *Process) Start() error {
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(p.Args[0], p.Args[1:]...)
	started := make(chan error)
	ended := make(chan struct{})
	cmd.Env = append(os.Environ(), p.Env...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = childAttr()
	if p.User != 0 {
		runAs(cmd.SysProcAttr, p.User)
	}
	go func() {
		defer close(ended)
		runtime.LockOSThread() // see spawner
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		_ = cmd.Wait()
	}()
	if err := <-started; err != nil {
		return err
	}
	p.cmd, p.ended = cmd, ended
	return nil
}

// Ended returns a channel that is closed when the process of the last Start has exited.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Wait waits for the process to exit. If its status is not 0, the error includes the end of its output.
func (p *Process) Wait() error {
	<-p.ended
	if p.cmd.ProcessState.Success() {
		return nil
	}
	out, _ := os.ReadFile(p.Log)
	return fmt.Errorf("%s: %v\n%s", p.Args[0], p.cmd.ProcessState, out[max(0, len(out)-2000):])
}

// Stop sends a signal and waits for the process to exit. It returns an error if the process had already exited
// by itself, and does nothing if it was never started or is already stopped.
func (p *Process) Stop(signal syscall.Signal) error {
	if p.cmd == nil {
		return nil
	}
	defer func() { p.cmd = nil }()
	if runtime.GOOS == "windows" {
		signal = syscall.SIGKILL // there is no other
	}
	if p.cmd.Process.Signal(signal) != nil {
		return cmp.Or(p.Wait(), fmt.Errorf("%s exited unexpectedly", p.Args[0]))
	}
	<-p.ended
	return nil
}
