// Command conformance runs the tests of each row of test/clients/conformance/conformance.md, and prints their results.
// Run it in the directory test:
//
//	go run ./clients/conformance             # all rows
//	go run ./clients/conformance -match T18  # the rows whose number matches a regular expression
//	go run ./clients/conformance -list       # only print each row's tests
//	go run ./clients/conformance -guarantees # the rows of guarantees.md instead
//
// The exit status is 1 unless every test passed.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
)

func main() {
	match := flag.String("match", ".*", "only the rows whose number matches this regular expression")
	guarantees := flag.Bool("guarantees", false, "use the rows of guarantees.md")
	list := flag.Bool("list", false, "print the tests without running them")
	flag.Parse()
	read := conformanceRows
	if *guarantees {
		read = guaranteeRows
	}
	rows, err := read("..")
	if err == nil {
		err = report(rows, *match, *list)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(1)
	}
}

// report prints the matching rows with their tests and, unless listOnly is set, runs those.
func report(rows []row, match string, listOnly bool) error {
	wanted, err := regexp.Compile("^(" + match + ")$")
	if err != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(r row) bool { return !wanted.MatchString(r.id) })
	if len(rows) == 0 {
		return fmt.Errorf("no row matches %q", match)
	}
	var results map[test]string
	if !listOnly {
		if results, err = runTests(rows); err != nil {
			return err
		}
	}
	for _, r := range rows {
		fmt.Println(r.id, r.text)
		for _, t := range r.tests {
			fmt.Printf("  %-4s %s: %s\n", results[t], t.dir, t.name)
			if !listOnly && results[t] != "pass" {
				err = errors.New("some tests failed, were skipped or did not run")
			}
		}
	}
	return err
}
