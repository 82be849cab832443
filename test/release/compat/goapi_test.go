package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestGoPackagesAreKept runs apidiff on every package that users can import.
func TestGoPackagesAreKept(t *testing.T) {
	eachRelease(t, func(t *testing.T, release version) {
		apidiff := installed(t, ".cache/bin/apidiff")
		for _, module := range publicModules(t, release) {
			before, now := filepath.Join(release.tree(t), module), filepath.Join(today.tree(t), module)
			for _, pkg := range publicPackages(t, before) {
				export := filepath.Join(t.TempDir(), "api")
				run(t, before, apidiff, "-w", export, pkg)
				if report := run(t, now, apidiff, "-incompatible", export, pkg); len(report) > 0 {
					t.Errorf("%s has incompatible changes since %s:\n%s", pkg, release, report)
				}
				t.Log("compared", pkg)
			}
		}
	})
}

// publicModules returns the directories of a version's Go modules, except the test module.
func publicModules(t *testing.T, v version) []string {
	files, err := filepath.Glob(filepath.Join(v.tree(t), "*", "go.mod"))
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
