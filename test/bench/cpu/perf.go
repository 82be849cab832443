package main

import (
	"bufio"
	"bytes"
	"debug/elf"
	"debug/gosym"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// samplePeriod is the CPU time between two samples. Go's own profiler has 10 ms, which would leave a stage about
// twenty samples in a run.
const samplePeriod = 499 * time.Microsecond

// binary is an oncemq executable.
type binary struct {
	name, path string
	functions  *gosym.Table
}

// openBinary reads the function table of the Go runtime, which a stripped release has too.
func openBinary(path string) (b binary, err error) {
	b.name = filepath.Base(path)
	if b.path, err = filepath.Abs(path); err != nil {
		return b, err
	}
	file, err := elf.Open(path)
	if err != nil {
		return b, fmt.Errorf("reading %s: %w", path, err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	text, table := file.Section(".text"), file.Section(".gopclntab")
	if text == nil || table == nil {
		return b, fmt.Errorf("%s is not a Go program", path)
	}
	data, err := table.Data()
	if err != nil {
		return b, fmt.Errorf("reading %s: %w", path, err)
	}
	// perf script prints a program's addresses as offsets in its file.
	b.functions, err = gosym.NewTable(nil, gosym.NewLineTable(data, text.Offset))
	return b, err
}

// recording is a running perf that samples the stacks of one process.
type recording struct {
	perf   *exec.Cmd
	file   string
	errors bytes.Buffer
}

// record starts a recording in dir, and returns when perf takes samples. Unless it fails, the caller must stop it.
func record(pid int, dir string) (_ *recording, err error) {
	r := &recording{file: filepath.Join(dir, "perf.data")}
	r.perf = exec.Command("perf", "record", "--quiet", "--no-buildid", "--no-bpf-event", "--clockid=monotonic", "-g",
		"--event=cpu-clock", fmt.Sprint("--count=", samplePeriod.Nanoseconds()), fmt.Sprint("--pid=", pid),
		"--output="+r.file, "--control=fd:0,1")
	r.perf.Stderr = &r.errors
	commands, err := r.perf.StdinPipe()
	if err != nil {
		return nil, err
	}
	answers, err := r.perf.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := r.perf.Start(); err != nil {
		return nil, err
	}
	if _, err = fmt.Fprintln(commands, "ping"); err == nil {
		_, err = bufio.NewReader(answers).ReadString('\n')
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("starting perf: %w", err), r.stop())
	}
	return r, nil
}

func (r *recording) stop() error {
	signalErr := r.perf.Process.Signal(os.Interrupt)
	// After writing its file, perf ends itself with the signal that it got.
	if err := r.perf.Wait(); err != nil && r.perf.ProcessState.Exited() {
		return fmt.Errorf("perf record: %w: %s", err, &r.errors)
	}
	return signalErr
}

// profile returns the samples between two times on CLOCK_MONOTONIC.
func (r *recording) profile(b binary, from, to time.Duration) (profile, error) {
	script := exec.Command("perf", "script", "--input="+r.file, "--fields=ip,sym", "--no-inline",
		fmt.Sprintf("--time=%.6f,%.6f", from.Seconds(), to.Seconds()))
	script.Stderr = &r.errors
	text, err := script.Output()
	if err != nil {
		return nil, fmt.Errorf("perf script: %w: %s", err, &r.errors)
	}
	p := parseSamples(string(text), func(address uint64) string {
		if f := b.functions.PCToFunc(address); f != nil {
			return f.Name
		}
		return ""
	})
	for stage, name := range stageNames[:bufferStage] {
		if p.share(stage) == 0 {
			return nil, fmt.Errorf("no sample is in the %s stage; has its function another name?", name)
		}
	}
	return p, nil
}

// parseSamples reads the output of perf script. Each paragraph is a stack, innermost first, with an address and
// perf's name for it on each line. That name is used if function returns "", as it does for the kernel.
func parseSamples(text string, function func(address uint64) string) profile {
	p := profile{}
	for sample := range strings.SplitSeq(text, "\n\n") {
		var stack []string
		for line := range strings.Lines(sample) {
			hex, name, _ := strings.Cut(strings.TrimSpace(line), " ")
			address, err := strconv.ParseUint(hex, 16, 64)
			if err != nil {
				continue
			}
			if own := function(address); own != "" {
				name = own
			}
			stack = append(stack, name)
		}
		if len(stack) > 0 {
			slices.Reverse(stack)
			p[strings.Join(stack, ";")]++
		}
	}
	return p
}
