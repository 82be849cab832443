package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/test/harness/checkout"
)

// passedDir has a file for each step of the long check that has passed, with the time that it took.
// It outlasts a check, and "make long" deletes it.
const passedDir = ".cache/long"

// partsFile lists the parts of the long check, and describes its own form.
const partsFile = "test/long.txt"

// longPart is a part of the long check. Its steps are make targets.
type longPart struct {
	name  string
	steps []string
}

// readParts returns all parts. They have their nightly steps only in a nightly run.
func readParts(files fs.FS) (parts []longPart, err error) {
	text, err := fs.ReadFile(files, partsFile)
	for line := range strings.Lines(string(text)) {
		always, nightly, _ := strings.Cut(line, "nightly:")
		words := strings.Fields(always)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		if os.Getenv("ONCEMQ_NIGHTLY") != "" {
			words = append(words, strings.Fields(nightly)...)
		}
		if len(parts) == 0 || parts[len(parts)-1].name != words[0] {
			parts = append(parts, longPart{name: words[0]})
		}
		last := &parts[len(parts)-1]
		last.steps = append(last.steps, words[1:]...)
	}
	return parts, err
}

// selectParts returns the parts with these names, or all if there is no name.
func selectParts(names []string) (selected []longPart, err error) {
	root, err := checkout.Root()
	if err != nil {
		return nil, err
	}
	all, err := readParts(os.DirFS(root))
	if err != nil || len(names) == 0 {
		return all, err
	}
	for _, name := range names {
		i := slices.IndexFunc(all, func(p longPart) bool { return p.name == name })
		if i < 0 {
			return nil, fmt.Errorf("%s has no part %q", partsFile, name)
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

// startLong forgets which steps have passed, and runs the parts.
func startLong(c *check, names []string) error {
	if err := os.RemoveAll(filepath.Join(c.Root, passedDir)); err != nil {
		return err
	}
	return continueLong(c, names)
}

// continueLong makes the steps that have not passed in an earlier check, one at a time, also after one has failed.
// It then prints each part's time and result.
func continueLong(c *check, names []string) error {
	parts, err := selectParts(names)
	if err != nil {
		return err
	}
	// The steps of one run share its seed.
	seed := cmp.Or(os.Getenv("SEED"), strconv.Itoa(1_000_000+rand.IntN(2_000_000_000)))
	if err := os.Setenv("SEED", seed); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(c.Root, passedDir), 0o755); err != nil {
		return err
	}
	var table strings.Builder
	var total time.Duration
	var failures error
	for _, part := range parts {
		took, verdict, err := runPart(c, part.steps)
		fmt.Fprintf(&table, "%8s  %-12s %s\n", clock(took), part.name, verdict)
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
