package behaviour

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// movedPackages has pairs of a folder below internal in the release, and its place today. A folder comes before its
// parent. Read only.
var movedPackages = []string{
	"testkit/faultproxy", "transport/faultproxy",
	"testkit/", "testing/",
	"testkit", "testing/testkit",
	"sim", "testing/sim",
	"broker/state/statetest", "testing/statetest",
	"protocol/openwire/wiretest", "testing/wiretest",
	"security/certs/certstest", "testing/certstest",
	"cli/bench", "bench",
	"cli/demo", "demo",
	"cli/localcluster", "localcluster",
	"cli/migrate", "migrate",
}

// followMovedPackages makes the release's tests find the internal packages, and their files, at today's places.
func followMovedPackages(t *testing.T, tree string) {
	var pairs []string
	for _, folder := range movedPackages {
		pairs = append(pairs, "internal/"+folder)
	}
	replacer := strings.NewReplacer(pairs...)
	for name := range strings.FieldsSeq(run(t, tree, "git", "grep", "-lF", "internal/", "--", "*_test.go", "test/*.go")) {
		file := filepath.Join(tree, name)
		testkit.Must(t, os.WriteFile(file, []byte(replacer.Replace(string(must(os.ReadFile(file))))), 0o644))
	}
}
