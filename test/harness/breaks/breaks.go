// Package breaks reads test/release/breaks.txt, the list of accepted breaks since the last release. That file
// describes its own format.
package breaks

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/checkout"
)

// File is the path of the list in the checkout.
const File = "test/release/breaks.txt"

// Break is one change that stops a program of the last release.
type Break struct {
	// Step is a phrase of its upgrade step in the changelog.
	Step string
	// Excused has the statements or tests that it breaks, by their place.
	Excused map[string][]string
}

// All returns the accepted breaks. A list that it cannot read fails the test.
func All(tb testing.TB) []Break {
	tb.Helper()
	root, err := checkout.Root()
	if err != nil {
		tb.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, File))
	if err != nil {
		tb.Fatal(err)
	}
	all, err := parse(string(text))
	if err != nil {
		tb.Fatalf("%s: %v", File, err)
	}
	return all
}

func parse(text string) (all []Break, err error) {
	for line := range strings.Lines(text) {
		place, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		rest = strings.TrimSpace(rest)
		switch {
		case place == "", strings.HasPrefix(place, "#"):
		case rest == "":
			return nil, fmt.Errorf("%q must be followed by what it names", place)
		case place == "step":
			all = append(all, Break{Step: rest, Excused: map[string][]string{}})
		case len(all) == 0:
			return nil, fmt.Errorf(`%q needs a line "step PHRASE" above it`, rest)
		default:
			excused := all[len(all)-1].Excused
			excused[place] = append(excused[place], rest)
		}
	}
	return all, nil
}

// In returns all that the list excuses in one place.
func In(tb testing.TB, place string) (excused []string) {
	tb.Helper()
	for _, b := range All(tb) {
		excused = append(excused, b.Excused[place]...)
	}
	return excused
}

// Require fails the test unless broken has exactly what the list excuses in that place. The advice says how to repair
// a break.
func Require(tb testing.TB, place string, broken []string, advice string) {
	tb.Helper()
	excused := In(tb, place)
	for _, each := range broken {
		if !slices.Contains(excused, each) {
			tb.Errorf("broken since the last release; %s, or accept this line in %s:\n%s %s", advice, File, place, each)
		}
	}
	for _, each := range excused {
		if !slices.Contains(broken, each) {
			tb.Errorf("this line of %s excuses nothing, so remove it:\n%s %s", File, place, each)
		}
	}
}
