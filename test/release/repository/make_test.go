package repository

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// makeTargets returns a pattern for each target that does something. The pattern rules accept any name, so their
// names come from the files that they lead to.
func makeTargets() (patterns []string) {
	rule := regexp.MustCompile(`(?m)^([a-z][a-z -]*):`)
	step := regexp.MustCompile(`(?m)^([a-z][a-z*| -]*)\)`)
	for _, source := range []struct {
		prefix, file string
		name         *regexp.Regexp
	}{
		{"", "Makefile", rule},
		{"", "test/check.mk", rule},
		{"setup-", "test/tools.mk", rule},
		{"build-", "test/tools.mk", rule},
		{"test-", "test/harness/steps/test.sh", step},
		{"bench-", "test/harness/steps/bench.sh", step},
		{"toolchain/", "test/harness/steps/toolchain.sh", step},
	} {
		for _, m := range source.name.FindAllStringSubmatch(string(must(os.ReadFile(source.file))), -1) {
			for name := range strings.FieldsSeq(m[1]) {
				patterns = append(patterns, source.prefix+name)
			}
		}
	}
	return patterns
}

func isTarget(patterns []string, name string) bool {
	if folder, ok := strings.CutPrefix(name, "long/"); ok {
		_, err := os.Stat("test/" + folder)
		return err == nil
	}
	return slices.ContainsFunc(patterns, func(pattern string) bool { return must(path.Match(pattern, name)) })
}

// A target is public if a release's README, user manual or packaging/README.md names it. So are setup and long.
func TestMakeTargetsAreKept(t *testing.T) {
	const public = `build demo demo-shop demo-spring docs generate-reference test test-all setup long
		deb image dist dist-host test-packaging test-systemd compare long/bench/distance
		bench-activemq bench-client-memory bench-console bench-cpu bench-idle bench-javascript bench-javascript-costs
		bench-logins bench-outbox bench-outbox-java bench-python bench-round-trips bench-standby bench-syncs`
	targets := makeTargets()
	for name := range strings.FieldsSeq(public) {
		if !isTarget(targets, name) {
			t.Errorf("the public target %s is gone", name)
		}
	}
}

func TestNamedMakeTargetsExist(t *testing.T) {
	t.Parallel()
	// A word after "make" is a target if the command is in backquotes, or if the word has a hyphen or a slash.
	mention := regexp.MustCompile("`make ([a-z][a-z0-9/-]*)[ `]|" + `\bmake (?:-s )?([a-z]+(?:[-/][a-z0-9]+)+)`)
	targets := makeTargets()
	found := 0
	for _, file := range filesEndingIn(t, ".md", ".tmpl", ".go", ".java", ".py", ".sh", ".txt", ".xml", ".yml") {
		if file == "CHANGELOG.md" || strings.HasPrefix(file, "test/harness/report/") {
			continue
		}
		for line := range strings.Lines(string(must(os.ReadFile(file)))) {
			if !strings.Contains(line, "make ") {
				continue
			}
			for _, m := range mention.FindAllStringSubmatch(line, -1) {
				found++
				if name := m[1] + m[2]; !isTarget(targets, name) {
					t.Errorf("%s names the target %s, which does not exist", file, name)
				}
			}
		}
	}
	if found < 100 {
		t.Errorf("found only %d targets", found)
	}
}

func TestStepsOfTheLongCheckExist(t *testing.T) {
	targets := makeTargets()
	for line := range strings.Lines(string(must(os.ReadFile("test/long.txt")))) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		for _, step := range words[1:] {
			if step != "nightly:" && !isTarget(targets, step) {
				t.Errorf("the part %s has the step %s, which does not exist", words[0], step)
			}
		}
	}
}
