package faults

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Starver is a way to take CPU time from a node. Begin returns a function that gives it back.
type Starver struct {
	Name  string
	Begin func(n *cluster.Node) (restore func())
}

// Starvers returns the ways that this machine supports: the lowest priority beside a busy process, and a cgroup
// quota if there is one.
func (sc *Scenario) Starvers() []Starver {
	sc.tb.Helper()
	deprioritize := func(n *cluster.Node) func() { _, restore := sc.deprioritize(n); return restore }
	list := []Starver{{"lowest priority on one CPU", deprioritize}}
	if group := sc.cpuGroup(); group != "" {
		quota := func(n *cluster.Node) func() { return sc.quota(group, n) }
		list = append(list, Starver{"5 ms of every 100", quota})
	}
	return list
}

// period and share, in microseconds, give a node a twentieth of one CPU.
const period, share = 100_000, 5_000

// cpuGroup creates a cgroup that supports a CPU quota, or returns "" if it cannot. It uses version 1 of the
// controller, because version 2 would have to be enabled for all of the machine's groups.
func (sc *Scenario) cpuGroup() string {
	sc.tb.Helper()
	mount := filepath.Join(sc.dir, "cpu")
	if err := os.Mkdir(mount, 0o700); err != nil {
		sc.tb.Fatal(err)
	}
	if err := unix.Mount("none", mount, "cgroup", 0, "cpu"); err != nil {
		sc.Note("no control group for CPU time: %v", err)
		return ""
	}
	group := filepath.Join(mount, fmt.Sprintf("oncemq-faults-%d", os.Getpid()))
	sc.tb.Cleanup(func() {
		_ = sc.Close() // only an empty cgroup can be removed
		if err := os.Remove(group); err != nil {
			sc.tb.Error(err)
		}
		if err := unix.Unmount(mount, 0); err != nil {
			sc.tb.Error(err)
		}
	})
	if err := os.Mkdir(group, 0o700); err != nil {
		sc.tb.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(group, "cpu.cfs_period_us"), []byte(strconv.Itoa(period)), 0); err != nil {
		sc.Note("no quota of CPU time: %v", err)
		return ""
	}
	return group
}

// quota moves a node into the cgroup and sets its quota.
func (sc *Scenario) quota(group string, n *cluster.Node) (restore func()) {
	sc.tb.Helper()
	write := func(file string, number int) {
		sc.tb.Helper()
		if err := os.WriteFile(filepath.Join(group, file), []byte(strconv.Itoa(number)), 0); err != nil {
			sc.tb.Fatal(err)
		}
	}
	write("cgroup.procs", n.PID())
	write("cpu.cfs_quota_us", share)
	sc.Note("node %d gets %d ms of CPU time in %d", n.ID, share/1000, period/1000)
	return func() {
		sc.tb.Helper()
		write("cpu.cfs_quota_us", -1)
		sc.Note("node %d gets CPU time again", n.ID)
	}
}

// deprioritize pins a node to one CPU at the lowest priority, beside a busy process. restore undoes both. end
// only stops the busy process, and is for a node that has exited.
func (sc *Scenario) deprioritize(n *cluster.Node) (end, restore func()) {
	sc.tb.Helper()
	var before, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &before); err != nil {
		sc.tb.Fatal(err)
	}
	for cpu := 0; one.Count() == 0; cpu++ {
		if before.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	hog := exec.Command("sh", "-c", "while :; do :; done")
	hog.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := hog.Start(); err != nil {
		sc.tb.Fatal(err)
	}
	sc.schedule(hog.Process.Pid, &one, 0)
	sc.schedule(n.PID(), &one, 19)
	sc.Note("node %d has the lowest priority", n.ID)
	end = func() {
		_ = hog.Process.Kill()
		_ = hog.Wait() // it was killed
	}
	return end, func() {
		sc.tb.Helper()
		end()
		sc.schedule(n.PID(), &before, 0)
		sc.Note("node %d gets CPU time again", n.ID)
	}
}

// schedule sets the CPU affinity and the nice value of all threads of a process. New threads inherit them.
func (sc *Scenario) schedule(pid int, where *unix.CPUSet, nice int) {
	sc.tb.Helper()
	for range 2 { // a thread may have started another during the first pass
		tasks, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			sc.tb.Fatal(err)
		}
		for _, task := range tasks {
			tid, err := strconv.Atoi(task.Name())
			if err != nil {
				sc.tb.Fatal(err)
			}
			// ESRCH means that the thread has exited.
			if err := unix.SchedSetaffinity(tid, where); err != nil && err != unix.ESRCH {
				sc.tb.Fatal(err)
			}
			if err := unix.Setpriority(unix.PRIO_PROCESS, tid, nice); err != nil && err != unix.ESRCH {
				sc.tb.Fatal(err)
			}
		}
	}
}
