package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/oncemq/oncemq/test/harness/checkout"
)

// checkVariable passes a running check to the processes of its parts.
const checkVariable = "REPORT_CHECK"

// check is one run of "make test" or the like. Its parts are processes that append to one file of results.
type check struct {
	Root  string // of the checkout
	Began time.Time
}

// The outcomes of a result. They are also the actions of "go test -json".
const (
	passed  = "pass"
	failed  = "fail"
	skipped = "skip"
)

// result is the end of a test, of a package of tests, or of a make target.
type result struct {
	Place   string // the package's folder, or the make command
	Test    string `json:",omitempty"` // with the names of subtests after slashes
	Outcome string
	Seconds float64
	Reason  string `json:",omitempty"` // of a skip
	Command string `json:",omitempty"` // that repeats a failure, from the root of the checkout
	Output  string `json:",omitempty"` // the end of what a failed test has printed
}

// joinCheck returns the check that started this process, or nil.
func joinCheck() (*check, error) {
	text := os.Getenv(checkVariable)
	if text == "" {
		return nil, nil
	}
	c := &check{}
	return c, json.Unmarshal([]byte(text), c)
}

// beginCheck deletes the results of the last check, and makes all child processes part of a new one.
func beginCheck() (*check, error) {
	root, err := checkout.Root()
	if err != nil {
		return nil, err
	}
	c := &check{Root: root, Began: time.Now()}
	text, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	if err := os.RemoveAll(c.path("")); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(c.path(""), 0o755); err != nil {
		return nil, err
	}
	if err := os.WriteFile(c.path(resultsFile), nil, 0o644); err != nil {
		return nil, err
	}
	return c, os.Setenv(checkVariable, string(text))
}

const (
	outputDir   = ".cache/check"
	resultsFile = "results.jsonl"
)

func (c *check) path(name string) string { return filepath.Join(c.Root, outputDir, name) }

func (c *check) elapsed() time.Duration { return time.Since(c.Began) }

// progress prints a line after the time that the check has taken so far.
func (c *check) progress(w io.Writer, format string, args ...any) {
	fmt.Fprintf(w, "[%s] %s\n", clock(c.elapsed()), fmt.Sprintf(format, args...))
}

func clock(d time.Duration) string {
	return fmt.Sprintf("%d:%02d", int(d.Minutes()), int(d.Seconds())%60)
}

// record appends results in one write, so that those of other processes do not get between their bytes.
func (c *check) record(results ...result) error {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	for _, r := range results {
		if err := encoder.Encode(r); err != nil {
			return err
		}
	}
	file, err := os.OpenFile(c.path(resultsFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(lines.Bytes())
	return errors.Join(err, file.Close())
}

func (c *check) results() ([]result, error) {
	text, err := os.ReadFile(c.path(resultsFile))
	if err != nil {
		return nil, err
	}
	var all []result
	for line := range bytes.Lines(text) {
		var r result
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, fmt.Errorf("%s: %w", c.path(resultsFile), err)
		}
		all = append(all, r)
	}
	return all, nil
}
