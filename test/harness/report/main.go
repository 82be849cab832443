// Command report runs the parts of a check for the Makefile. It shows their progress, keeps each test's time, and ends
// with a summary that has a command for each failure.
//
//	report run COMMAND...      run a whole check, and summarize the results that its parts record
//	report test ARGUMENT...    run "go test"; a flag and its value must be joined by "="
//	report make TARGET...      make each target, and show its output only if it fails
//	report parts PART...       make the steps that have not passed yet; each PART is "NAME STEP..."
//
// The results and the output of the last check stay in .cache/check. The exit code is 1 if anything failed.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: report run|test|make|parts ARGUMENT...")
		os.Exit(2)
	}
	err := dispatch(os.Args[1], os.Args[2:])
	if err == nil {
		return
	}
	if _, ranAndFailed := errors.AsType[*exec.ExitError](err); !ranAndFailed {
		fmt.Fprintln(os.Stderr, "report:", err)
	}
	os.Exit(1)
}

func dispatch(verb string, args []string) error {
	parts := map[string]func(*check, []string) error{
		"run": runCommand, "test": runGoTest, "make": runMake, "parts": runParts,
	}
	part, ok := parts[verb]
	if !ok {
		return fmt.Errorf("unknown command %q; use run, test, make or parts", verb)
	}
	c, err := joinCheck()
	if err != nil {
		return err
	}
	if c != nil {
		return part(c, args)
	}
	c, err = beginCheck()
	if err != nil {
		return err
	}
	var failure error
	disk := &diskWatch{dir: os.TempDir()}
	disk.during(func() { failure = part(c, args) })
	results, err := c.results()
	if err != nil {
		return err
	}
	summarize(os.Stdout, results, disk, c.elapsed(), failure != nil)
	return failure
}

func runCommand(_ *check, args []string) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
