package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// runTests runs the tests of the rows, package by package. Each result is "pass", "fail" or "skip".
// A test that the fast form skips runs in the long form.
func runTests(rows []row) (map[test]string, error) {
	names := map[string][]string{}
	for _, r := range rows {
		for _, t := range r.tests {
			names[t.dir] = append(names[t.dir], t.name)
		}
	}
	results := map[test]string{}
	for _, dir := range slices.Sorted(maps.Keys(names)) {
		if err := runPackage(dir, names[dir], results); err != nil {
			return nil, err
		}
		skipped := slices.DeleteFunc(names[dir], func(name string) bool { return results[test{dir, name}] != "skip" })
		if len(skipped) == 0 {
			continue
		}
		if err := runPackage(dir, skipped, results, "ONCEMQ_LONG=1"); err != nil {
			return nil, err
		}
	}
	return results, nil
}

func runPackage(dir string, names []string, results map[test]string, env ...string) error {
	cmd := exec.Command("go", "test", "-json", "-count=1", "-timeout=20m", "-run", "^("+strings.Join(names, "|")+")$")
	cmd.Dir, cmd.Stderr = filepath.Join("..", dir), os.Stderr
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.Output()
	if _, failed := errors.AsType[*exec.ExitError](err); err != nil && !failed {
		return err
	}
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var ev struct{ Action, Test, Output string }
		if err := dec.Decode(&ev); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("the output of go test in %s: %w", dir, err)
		}
		switch ev.Action {
		case "pass", "fail", "skip":
			results[test{dir, ev.Test}] = ev.Action
		case "output":
			if strings.Contains(ev.Output, "FAIL") {
				fmt.Fprint(os.Stderr, ev.Output)
			}
		}
	}
}
