package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/breaks"
)

// TestGoPackagesAreKept runs apidiff on every package that users can import.
func TestGoPackagesAreKept(t *testing.T) {
	t.Parallel()
	apidiff := installed(t, ".cache/bin/apidiff")
	var changes []string
	for _, module := range publicModules(t, release) {
		before, now := filepath.Join(release.tree(t), module), filepath.Join(today.tree(t), module)
		for _, pkg := range publicPackages(t, before) {
			export := filepath.Join(t.TempDir(), "api")
			run(t, before, apidiff, "-w", export, pkg)
			for line := range strings.Lines(string(run(t, now, apidiff, "-incompatible", export, pkg))) {
				changes = append(changes, pkg+" "+strings.TrimSpace(strings.TrimPrefix(line, "- ")))
			}
			t.Log("compared", pkg)
		}
	}
	breaks.Require(t, "go", changes, "restore it")
}

// publicModules returns the directories of a version's Go modules, except the test module. Those without a go.sum
// have no code.
func publicModules(t *testing.T, v version) []string {
	files, err := filepath.Glob(filepath.Join(v.tree(t), "*", "go.sum"))
	check(t, err)
	modules := []string{"."}
	for _, file := range files {
		if name := filepath.Base(filepath.Dir(file)); name != "test" {
			modules = append(modules, name)
		}
	}
	return modules
}

// publicPackages returns the import paths of a module's packages that are neither internal nor programs.
func publicPackages(t *testing.T, module string) (packages []string) {
	const libraries = `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`
	for pkg := range strings.FieldsSeq(string(run(t, module, "go", "list", "-find", "-f", libraries, "./..."))) {
		if !strings.Contains(pkg+"/", "/internal/") {
			packages = append(packages, pkg)
		}
	}
	if len(packages) == 0 {
		t.Fatalf("found no public package in %s", module)
	}
	return packages
}
