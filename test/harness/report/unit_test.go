package main

import (
	"slices"
	"testing"
	"testing/fstest"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var smallCheckout = fstest.MapFS{
	"a_test.go":                         {},
	"a.go":                              {Data: []byte("\tgo serve()\n")},
	"internal/cli/a_test.go":            {Data: []byte("\tgo serve()\n")},
	"internal/gateway/a_test.go":        {},
	"internal/node/a_test.go":           {Data: []byte("// We go on.\n")},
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
		"steps":  {"./internal/cli", "./internal/node"},
		"frames": {"./internal/gateway"},
	} {
		got := slices.DeleteFunc(groups[name], func(arg string) bool { return arg[0] == '-' })
		if !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

func TestANewPackageIsListedWithoutBeingNamed(t *testing.T) {
	for name, want := range map[string][]string{
		"unit":      {".", "./internal/cli", "./internal/gateway", "./internal/node"},
		"processes": {"./clients/named", "./clients/new"},
		"rest":      {"./clients/new"},
	} {
		got, err := list(smallCheckout, name)
		testkit.Must(t, err)
		if !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}
