package main

import (
	"os"
	"regexp"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const threeTests = `func TestQuick(t *testing.T) {
	run(t)
}

func TestSlow(t *testing.T) {
	t.Parallel()

	testkit.Slow(t)
}

func TestOnOneLine(t *testing.T) { run(t) }
`

var smallCheckout = fstest.MapFS{
	"a_test.go":                         {},
	"a.go":                              {Data: []byte("\tgo serve()\n")},
	"internal/cli/a_test.go":            {Data: []byte("\tgo serve()\n")},
	"internal/gateway/a_test.go":        {},
	"internal/node/a_test.go":           {Data: []byte("// We go on.\n" + threeTests)},
	"internal/node/testdata/a_test.go":  {},
	"test/clients/named/a_test.go":      {},
	"test/clients/new/a_test.go":        {},
	"test/clients/new/another_test.go":  {},
	"test/release/compat/first_test.go": {},
	partsFile:                           {Data: []byte("one long/clients/named long/release/compat\n")},
}

func TestEachPackageOfTheProductIsInAGroup(t *testing.T) {
	groups, err := unitGroups(smallCheckout)
	testkit.Must(t, err)
	for name, want := range map[string][]string{
		"race":   {"."},
		"all":    {".", "./internal/cli", "./internal/gateway", "./internal/node"},
		"slow":   {"./internal/node"},
		"frames": {"./internal/gateway"},
	} {
		got := slices.DeleteFunc(groups[name], func(arg string) bool { return arg[0] == '-' })
		if !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

// Otherwise no group would run a test that -short skips.
func TestEachSlowTestOfTheProductIsFound(t *testing.T) {
	root := os.DirFS("../../..")
	all, err := productPackages(root)
	testkit.Must(t, err)
	_, tests, err := search(root, all, slowTest)
	testkit.Must(t, err)
	_, calls, err := search(root, all, regexp.MustCompile(`testkit\.Slow\(`))
	testkit.Must(t, err)
	if len(tests) != len(calls) {
		t.Errorf("there are %d calls of testkit.Slow, but only these tests are found: %v", len(calls), tests)
	}
}

func TestSlowGroupRunsOnlyTheSlowTests(t *testing.T) {
	groups, err := unitGroups(smallCheckout)
	testkit.Must(t, err)
	if !slices.Contains(groups["slow"], "-run=^(TestSlow)$") {
		t.Errorf("the group has the arguments %q", groups["slow"])
	}
}

func TestANewPackageIsListedWithoutBeingNamed(t *testing.T) {
	for name, want := range map[string][]string{
		"unit":   {".", "./internal/cli", "./internal/gateway", "./internal/node"},
		"others": {"./clients/named", "./clients/new"},
		"rest":   {"./clients/new"},
	} {
		got, err := list(smallCheckout, name)
		testkit.Must(t, err)
		if !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}
