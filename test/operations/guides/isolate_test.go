//go:build linux

package guides

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// runIsolated runs each selected test in a process with namespaces of its own, -parallel at a time, and reports
// whether all passed. The tests can't share a process, because they use the default ports and change directory.
func runIsolated(unshare, env []string) bool {
	flag.Parse()
	slots := make(chan struct{}, must(strconv.Atoi(testFlag("parallel"))))
	var running sync.WaitGroup
	var output sync.Mutex
	passed := true
	for _, selection := range selections(env) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			shell := []string{"sh", "-c", `ip link set lo up && "$@"`, "sh"}
			cmd := exec.Command("unshare", slices.Concat(unshare, shell, os.Args, selection)...)
			cmd.Env = env
			text, err := cmd.CombinedOutput()
			output.Lock()
			defer output.Unlock()
			fmt.Print(string(text))
			passed = passed && err == nil
		})
	}
	running.Wait()
	return passed
}

// selections returns the extra arguments of each process. Benchmarks and listings use a single one.
func selections(env []string) [][]string {
	if testFlag("bench") != "" || testFlag("list") != "" {
		return [][]string{nil}
	}
	tests, subtests, _ := strings.Cut(testFlag("run"), "/")
	list := exec.Command(os.Args[0], "-test.list="+cmp.Or(tests, "."))
	list.Env = env
	var all [][]string
	for name := range strings.FieldsSeq(string(must(list.Output()))) {
		if strings.HasPrefix(name, "Test") {
			all = append(all, []string{"-test.run=^" + name + "$/" + subtests})
		}
	}
	return all
}

func testFlag(name string) string { return flag.Lookup("test." + name).Value.String() }
