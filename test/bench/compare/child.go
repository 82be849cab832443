package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/bench"
)

// child is a process with clients, which answers each line of words with a result in JSON.
type child struct {
	process *os.Process
	killed  atomic.Bool

	mu  sync.Mutex // held for a whole command, because an abandoned trial may still have one
	in  io.Writer
	out *json.Decoder
}

func startChild(args ...string) *child {
	log := must(os.CreateTemp(scratch, fmt.Sprint("client-q", trials.Load(), "-*.out")))
	defer func() { check(log.Close()) }()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stderr = log
	c := &child{in: must(cmd.StdinPipe()), out: json.NewDecoder(must(cmd.StdoutPipe()))}
	check(cmd.Start())
	c.process = cmd.Process
	return c
}

func (c *child) kill() {
	c.killed.Store(true)
	_ = c.process.Kill() // it may have ended already
}

// ask sends one command and returns its result. If the command has a measured part, ask marks the beginning and end
// of that part in s. A child that fails or hangs is killed.
func (c *child) ask(s *span, words ...any) bench.Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer time.AfterFunc(*duration+patience, c.kill).Stop()
	defer func() {
		if failure := recover(); failure != nil {
			c.kill()
			panic(failure)
		}
	}()
	must(fmt.Fprintln(c.in, words...))
	for {
		var line struct {
			bench.Result
			At string
		}
		switch check(c.out.Decode(&line)); line.At {
		case "begin":
			s.begin()
		case "end":
			s.end()
		default:
			return line.Result
		}
	}
}
