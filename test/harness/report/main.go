// Command report runs the parts of a check for the Makefile. It shows their progress, keeps each test's time, and ends
// with a summary that has a command for each failure.
//
//	report run COMMAND...      run a whole check, and summarize the results that its parts record
//	report test ARGUMENT...    run "go test"; a flag and its value must be joined by "="
//	report make TARGET...      make each target, and show its output only if it fails
//	report unit GROUP...       run groups of the product's tests
//	report long [PART...]      make the steps of all parts of test/long.txt, or of some
//	report long-continue ...   the same, without the steps that have passed
//	report list NAME           print the packages of unit, core, others or rest; or the plan of unit and long
//
// The results and the output of the last check stay in .cache/check. The exit code is 1 if anything failed.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/oncemq/oncemq/test/harness/checkout"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: report run|test|make|unit|long|long-continue|list ARGUMENT...")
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
	if verb == "list" {
		return printList(strings.Join(args, " "))
	}
	parts := map[string]func(*check, []string) error{
		"run": runCommand, "test": runGoTest, "make": runMake, "unit": runUnit,
		"long": startLong, "long-continue": continueLong,
	}
	part, ok := parts[verb]
	if !ok {
		return fmt.Errorf("unknown command %q; use run, test, make, unit, long, long-continue or list", verb)
	}
	// A misspelt part must cost neither the last run's progress nor its output.
	if strings.HasPrefix(verb, "long") {
		if _, err := selectParts(args); err != nil {
			return err
		}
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

func printList(name string) error {
	root, err := checkout.Root()
	if err != nil {
		return err
	}
	lines, err := list(os.DirFS(root), name)
	if err != nil {
		return err
	}
	fmt.Println(strings.Join(lines, "\n"))
	return nil
}

func runCommand(_ *check, args []string) error {
	if len(args) == 0 {
		return errors.New("run needs a command")
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
