package repository

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// publishToNpm runs publish.sh with one variable set. A stand-in for npm prints the package and the credentials that it
// was given, so nothing is published. It reports that the registry has the package for macOS.
func publishToNpm(t *testing.T, setting string) string {
	const npm = `#!/bin/sh
case $1:$PWD in
view:*darwin*) echo 1.2.3 ;;
publish:*) echo "$1 with [$(cat "$3")] ${6##*/}" ;;
esac`
	const pack = `for name in server server-darwin-arm64 server-linux-x64; do tar -czf oncemq-$name-1.2.3.tgz package; done
sha256sum *.tgz >SHA256SUMS`
	dir := t.TempDir()
	testkit.Must(t, os.CopyFS(dir, fstest.MapFS{
		"packaging/publish.sh":      {Data: must(os.ReadFile("packaging/publish.sh"))},
		"packaging/VERSION":         {Data: []byte("1.2.3\n")},
		"dist/package/package.json": {},
		"bin/npm":                   {Data: []byte(npm), Mode: 0o755},
	}))
	cmd := exec.Command("sh", "-ec", pack+"; bash ../packaging/publish.sh npm")
	cmd.Dir = dir + "/dist"
	cmd.Env = []string{"PATH=" + dir + "/bin:" + os.Getenv("PATH"), setting}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", setting, err, out)
	}
	return string(out)
}

func TestNpmGetsTheMissingPackagesWithDependenciesFirst(t *testing.T) {
	got := strings.Fields(strings.ReplaceAll(publishToNpm(t, "NPM_TRUSTED_PUBLISHING=true"), "publish with []", ""))
	if want := []string{"oncemq-server-linux-x64", "oncemq-server", "oncemq-npm-1.2.3.tgz"}; !slices.Equal(got, want) {
		t.Errorf("published %q, want %q", got, want)
	}
}

func TestNpmIsSkippedWithoutTrustOrAToken(t *testing.T) {
	for setting, want := range map[string]string{
		"NPM_TOKEN=":                   "nothing was published here",
		"NPM_TRUSTED_PUBLISHING=false": "nothing was published here",
		"NPM_TRUSTED_PUBLISHING=true":  "publish with []",
		"NPM_TOKEN=t":                  "publish with [//registry.npmjs.org/:_authToken=t]",
	} {
		if out := publishToNpm(t, setting); !strings.HasPrefix(out, want) {
			t.Errorf("%s: got %q, want %q", setting, out, want)
		}
	}
}

// npm trusts any OIDC token of this workflow that names the environment.
func TestOnlyTheJobForNpmGetsAnOIDCTokenInTheEnvironment(t *testing.T) {
	var workflow struct {
		Permissions map[string]string
		Jobs        map[string]struct {
			Environment string
			Permissions map[string]string
		}
	}
	testkit.Must(t, yaml.Unmarshal(must(os.ReadFile(".github/workflows/release.yml")), &workflow))
	environments := map[string]string{}
	for name, job := range workflow.Jobs {
		if job.Permissions["id-token"] != "" || workflow.Permissions["id-token"] != "" {
			environments[name] = job.Environment
		}
	}
	if want := map[string]string{"npm": "release", "attest": ""}; !maps.Equal(environments, want) {
		t.Errorf("the jobs with a token have the environments %q, want %q", environments, want)
	}
}
