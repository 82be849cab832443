package database

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// integrations has the packages of integrations.txt.
const integrations = "../../../.cache/integrations"

// drivers starts the drivers of one version of the libraries as they are needed. It is not safe for concurrent use.
type drivers struct {
	t       *testing.T
	commit  string // empty for the working tree
	started map[string]*driver
}

func newDrivers(t *testing.T, commit string) drivers { return drivers{t, commit, map[string]*driver{}} }

func (d drivers) of(w way) *driver {
	key := "python+" + w.tracer() // a tracer instruments its whole process
	if w.isGo() {
		key = "go"
	} else if w.isJava() {
		key = "java"
	} else if w.isNode() {
		key = fmt.Sprint("node ", w.isService())
	}
	switch {
	case d.started[key] != nil:
	case w.isGo() && d.commit == "":
		d.started[key] = startGoDriver(d.t)
	default:
		d.started[key] = startDriver(d.t, driverCommand(d.t, d.commit, w))
	}
	return d.started[key]
}

// driverCommand returns a driver with the libraries of a commit, or with those of the working tree for "".
func driverCommand(t *testing.T, commit string, w way) *exec.Cmd {
	if w.isJava() {
		return javaCommand(t, "oncemq.InboxDriver")
	}
	if w.isNode() && w.isService() {
		return stomp.NodeWithORMs(t, "driver.js")
	}
	if w.isNode() {
		return stomp.Node(t, "driver.js")
	}
	if w.isGo() && commit != "" {
		return exec.Command(buildWithRelease(commit, "driver", goDriverSource()))
	}
	if w.isGo() {
		cmd := exec.Command(must(os.Executable()))
		cmd.Env = append(os.Environ(), driverVariable+"=1")
		return cmd
	}
	cmd := cluster.Python(t, "driver.py", w.tracer())
	cmd.Env = append(cmd.Env, "PYTHONPATH="+treeOf(commit)+"/python:"+integrations)
	return cmd
}

func goDriverSource() string {
	source := string(must(os.ReadFile("driver_test.go")))
	source = strings.Replace(source, "package database", "package main", 1)
	return source + "func main() { drive(os.Stdin, os.Stdout) }\n"
}

// treeOf returns the folder with the files of a commit, or the working tree for "".
func treeOf(commit string) string {
	if commit == "" {
		return must(filepath.Abs("../../.."))
	}
	return must(oldversions.Export(commit))
}

var releasedBuilds sync.Map

// buildWithRelease builds a program once, with our packages of a commit and today's versions of all others.
func buildWithRelease(commit, name, source string) string {
	build, _ := releasedBuilds.LoadOrStore(commit+name, sync.OnceValue(func() string {
		dir := must(os.MkdirTemp("", "oncemq-released-"))
		atEnd(func() error { return os.RemoveAll(dir) })
		tree := treeOf(commit)
		module := strings.ReplaceAll(string(must(os.ReadFile("../../go.mod"))), "=> ../", "=> "+tree+"/")
		check(os.WriteFile(dir+"/go.mod", []byte(module), 0o600))
		check(os.WriteFile(dir+"/go.sum", must(os.ReadFile("../../go.sum")), 0o600))
		check(os.WriteFile(dir+"/main.go", []byte(source), 0o600))
		cmd := exec.Command("go", "build", "-C", dir, "-mod=mod", "-trimpath", "-ldflags=-s", "-o", name)
		if out, err := cmd.CombinedOutput(); err != nil {
			panic(fmt.Sprintf("%v: %s", err, out))
		}
		return dir + "/" + name
	}))
	return build.(func() string)()
}

// driver is the test's end of a driver. It is safe for concurrent use.
type driver struct {
	mu       sync.Mutex
	commands *json.Encoder
	isVictim bool     // it plays the step "die"
	ended    sync.Map // by worker, its error or ""
}

func newDriver(commands io.Writer, reports io.Reader) *driver {
	d := &driver{commands: json.NewEncoder(commands)}
	go func() {
		var r report
		for input := json.NewDecoder(reports); input.Decode(&r) == nil; {
			d.ended.Store(r.Worker, r.Error)
		}
	}()
	return d
}

func startGoDriver(t *testing.T) *driver {
	input, commands := io.Pipe()
	reports, output := io.Pipe()
	var driving sync.WaitGroup
	driving.Go(func() { drive(input, output) })
	t.Cleanup(func() {
		check(commands.Close())
		driving.Wait()
		check(output.Close())
	})
	return newDriver(commands, reports)
}

func startDriver(t *testing.T, cmd *exec.Cmd) *driver {
	cmd.Stderr = t.Output()
	commands, reports := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	check(cmd.Start())
	t.Cleanup(func() {
		check(commands.Close())
		want(t, "the driver's exit", cmd.Wait(), nil)
	})
	return newDriver(commands, reports)
}

func (d *driver) start(c command) {
	d.mu.Lock()
	defer d.mu.Unlock()
	check(d.commands.Encode(c))
}

// stop stops a worker, and returns its error or "".
func (d *driver) stop(worker string) string {
	d.start(command{Worker: worker})
	var err any
	if !comesTrue(func() (ended bool) {
		err, ended = d.ended.Load(worker)
		return ended
	}) {
		return "no answer"
	}
	return err.(string)
}

func (w running) hasFailed() bool {
	err, ended := w.driver.ended.Load(w.Worker)
	return ended && err != ""
}
