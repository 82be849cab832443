package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// passedDir has a file for each step of the long check that has passed, with the time that it took.
// It outlasts a check, and "make long" deletes it.
const passedDir = ".cache/long"

// runParts makes the steps that have not passed in an earlier check, also after one has failed. It then prints each
// part's time and result. A part is a name and its make targets, with spaces between them.
func runParts(c *check, parts []string) error {
	if err := os.MkdirAll(filepath.Join(c.Root, passedDir), 0o755); err != nil {
		return err
	}
	var table strings.Builder
	var total time.Duration
	var failures error
	for _, part := range parts {
		name, steps, _ := strings.Cut(part, " ")
		took, verdict, err := runPart(c, strings.Fields(steps))
		fmt.Fprintf(&table, "%8s  %-12s %s\n", clock(took), name, verdict)
		total += took
		failures = errors.Join(failures, err)
	}
	fmt.Printf("\nThe parts, with the steps that had passed before:\n%s%8s  in all\n", &table, clock(total))
	if failures != nil {
		fmt.Println(`"make long-continue" repeats the steps that have failed.`)
	}
	return failures
}

func runPart(c *check, steps []string) (total time.Duration, verdict string, failures error) {
	var failedSteps []string
	for _, step := range steps {
		took, err := runStep(c, step)
		total += took
		if err != nil {
			failedSteps = append(failedSteps, step)
			failures = errors.Join(failures, err)
		}
	}
	if failures != nil {
		return total, "FAIL: " + strings.Join(failedSteps, ", "), failures
	}
	return total, "ok", nil
}

// runStep makes a target unless it has passed before, and returns the time that it took now or then.
func runStep(c *check, step string) (time.Duration, error) {
	mark := filepath.Join(c.Root, passedDir, strings.ReplaceAll(step, "/", "."))
	if os.Getenv("ONCEMQ_NIGHTLY") != "" {
		mark += ".nightly" // a pass with small counts says nothing about large ones
	}
	text, _ := os.ReadFile(mark) // without a whole mark, the step runs again
	if took, err := time.ParseDuration(string(text)); err == nil {
		return took, nil
	}
	began := time.Now()
	err := makeTarget(c, step)
	took := time.Since(began)
	if err != nil {
		return took, err
	}
	return took, os.WriteFile(mark, []byte(took.String()), 0o644)
}
