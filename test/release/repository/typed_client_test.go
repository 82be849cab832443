package repository

import (
	"regexp"
	"strings"
	"testing"
)

// rawRequest matches code that spells a path of the admin API, or the name of a list.
var rawRequest = regexp.MustCompile(
	`adminapi\.(Path|Call)\(|\.Call\((ctx|c\.Context)|http\.Method[A-Z]\w+, "/|"/api/v1`)

// The command line and the packages that work for it use the functions of package adminapi, so that the compiler
// notices when the API changes.
func TestCommandsSpellNoPathOfTheAdminAPI(t *testing.T) {
	allowed := map[string]bool{
		"internal/bench/leader.go":        true, // calls the routes that the benchmark itself adds
		"internal/cli/kubesecrets/api.go": true, // Kubernetes has such paths too
	}
	checked := 0
	for _, dir := range []string{"cli", "admin/definitions", "admin/diagnose", "admin/tasks"} {
		eachGoFile(t, "internal/"+dir, func(path string, text []byte) {
			checked++
			if found := rawRequest.Find(text); found != nil && !allowed[path] && !strings.HasSuffix(path, "_test.go") {
				t.Errorf("%s has %s; use a function of package adminapi", path, found)
			}
		})
	}
	if checked < 100 {
		t.Errorf("only %d files were read", checked)
	}
}
