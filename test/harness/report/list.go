package main

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// ownSteps are the packages under test/ whose long form needs a step of its own, with other tools or flags.
var ownSteps = []string{"./clients/stomp", "./operations/monitoring", "./operations/kubernetes", "./release/guards"}

// corePackages are the packages under test/ that "make test" runs. They need only Go.
var corePackages = []string{
	"./guarantees/delivery", "./guarantees/faults", "./guarantees/sim", "./clients/amqp", "./clients/goclient",
}

// list returns the lines that "report list NAME" prints.
func list(checkout fs.FS, name string) ([]string, error) {
	switch name {
	case "unit":
		return productPackages(checkout)
	case "core":
		return corePackages, nil
	case "others":
		// .ci/run checks these after "make test-others": with the linters, or with the tools and the packages of a release.
		later := []string{"./release/repository", "./release/vulnerabilities", "./release/compat", "./release/install"}
		all, err := processPackages(checkout)
		return without(all, slices.Concat(corePackages, later)), err
	case "rest":
		return packagesWithoutStep(checkout)
	case "plan":
		return plan(checkout)
	}
	return nil, fmt.Errorf("there is no list %q; use unit, core, others, rest or plan", name)
}

// processPackages returns the packages of the module test/ that have tests, as in "./clients/qpid".
func processPackages(checkout fs.FS) (packages []string, err error) {
	files, err := fs.Glob(checkout, "test/*/*/*_test.go")
	for _, file := range files {
		packages = append(packages, "."+strings.TrimPrefix(path.Dir(file), "test"))
	}
	return slices.Compact(packages), err
}

// packagesWithoutStep returns the packages of the module test/ that no step of the long check names.
func packagesWithoutStep(checkout fs.FS) ([]string, error) {
	parts, err := readParts(checkout)
	if err != nil {
		return nil, err
	}
	named := slices.Clone(ownSteps)
	for _, part := range parts {
		for _, step := range part.steps {
			if folder, ok := strings.CutPrefix(step, "long/"); ok {
				named = append(named, "./"+folder)
			}
		}
	}
	all, err := processPackages(checkout)
	return without(all, named), err
}

// plan describes each group of unit tests, and each part of the long check.
func plan(checkout fs.FS) (lines []string, err error) {
	groups, err := unitGroups(checkout)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		lines = append(lines, "unit "+name+": go test "+strings.Join(groups[name], " "))
	}
	parts, err := readParts(checkout)
	for _, part := range parts {
		lines = append(lines, "long "+part.name+": make "+strings.Join(part.steps, " "))
	}
	return lines, err
}
