package repository

import (
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"

	"go.yaml.in/yaml/v3"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A stand-in for npm prints the credentials that it was given, so nothing is published.
func TestNpmIsSkippedWithoutTrustOrAToken(t *testing.T) {
	const emptySum = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	dir := t.TempDir()
	testkit.Must(t, os.CopyFS(dir, fstest.MapFS{
		"packaging/publish.sh": {Data: must(os.ReadFile("packaging/publish.sh"))},
		"packaging/VERSION":    {Data: []byte("1.2.3\n")},
		"dist/SHA256SUMS":      {Data: []byte(emptySum + "  empty\n")},
		"dist/empty":           {},
		"bin/npm":              {Data: []byte("#!/bin/sh\necho \"$1 with [$(cat \"$3\")]\"\n"), Mode: 0o755},
	}))
	for setting, want := range map[string]string{
		"NPM_TOKEN=":                   "nothing was published here",
		"NPM_TRUSTED_PUBLISHING=false": "nothing was published here",
		"NPM_TRUSTED_PUBLISHING=true":  "publish with []",
		"NPM_TOKEN=t":                  "publish with [//registry.npmjs.org/:_authToken=t]",
	} {
		cmd := exec.Command("bash", dir+"/packaging/publish.sh", "npm")
		cmd.Env = []string{"PATH=" + dir + "/bin:" + os.Getenv("PATH"), setting}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), want) {
			t.Errorf("%s: got %q and %v, want %q", setting, out, err, want)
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
