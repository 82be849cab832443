package install

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/checkout"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const module = "github.com/oncemq/oncemq"

func TestInstallsFromGitWithoutTags(t *testing.T) {
	t.Parallel()
	repository, commit := publish(t)
	user := newUser(t, repository)
	// The steps run in order, so that the later ones reuse the packages that the first has compiled.
	t.Run("binary", func(t *testing.T) {
		bin := t.TempDir()
		user.with("GOBIN="+bin).run(t, bin, "go", "install", module+"/cmd/oncemq@latest")
		binary := filepath.Join(bin, "oncemq")
		if version := user.run(t, bin, binary, "version"); !strings.Contains(version, commit[:12]) {
			t.Errorf("%q does not name commit %s", version, commit)
		}
		runDemo(t, binary)
	})
	t.Run("onceotel alone", func(t *testing.T) {
		// This gets the client version that onceotel/go.mod requires, which must exist and be new enough.
		dir := user.newModule(t)
		user.run(t, dir, "go", "get", module+"/onceotel@latest")
		user.run(t, dir, "go", "build", module+"/onceotel")
	})
	t.Run("client, oncetest, oncesql and onceotel", func(t *testing.T) {
		dir := user.newModule(t)
		check(t, os.CopyFS(dir, os.DirFS("testdata/app")))
		user.run(t, dir, "go", "get", module+"@latest", module+"/oncetest@latest", module+"/oncesql@latest",
			module+"/onceotel@latest")
		// This adds the application's own imports, such as the database driver.
		user.run(t, dir, "go", "get", ".")
		user.run(t, dir, "go", "build", "-o", "app", ".")
		got := user.run(t, dir, "./app", startPostgres(t))
		if want := "receipt for pears; traced: true; sales: 1; orders left: 0"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestDebianPackageRunsTheDemo(t *testing.T) {
	t.Parallel()
	deb := os.Getenv("ONCEMQ_DEB")
	if deb == "" {
		t.Skip(`skipped: "make test-deb" builds the package and runs this test`)
	}
	// The package is unpacked, because installing it would add a user and a service to this machine.
	root := t.TempDir()
	environment{}.run(t, root, "dpkg-deb", "--extract", deb, ".")
	runDemo(t, filepath.Join(root, "usr", "bin", "oncemq"))
}

func TestEachPlatformGetsItsBroker(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, "../../../.cache/wheel/ready")
	t.Log(environment{}.run(t, ".", "./platforms.sh"))
}

// runDemo runs the demo, which exits with an error if a message is lost or duplicated.
// The demo kills no node in its last three seconds, so a shorter run would have no failover.
func runDemo(t *testing.T, binary string) {
	dir := t.TempDir()
	out := environment{}.run(t, dir, binary, "demo", "--duration", "5s", "--kill-every", "1s-1s", "--rate", "50",
		"--dir", dir, "--json")
	t.Log(out[strings.LastIndexByte(out, '\n')+1:])
}

// publish commits the working tree, with its uncommitted changes, to a new repository without tags.
func publish(t *testing.T) (repository, commit string) {
	root, err := checkout.Root()
	check(t, err)
	repository = t.TempDir()
	environment{}.run(t, root, "git", "clone", "--quiet", "--bare", "--shared", "--no-tags", ".", repository)

	// With a fixed date the same files give the same commit, and the next run hits the build cache.
	date := environment{}.run(t, root, "git", "log", "-1", "--format=%cI")
	git := environment{"GIT_DIR=" + repository, "GIT_WORK_TREE=" + root}
	for _, role := range []string{"GIT_AUTHOR", "GIT_COMMITTER"} {
		git = git.with(role+"_NAME=test", role+"_EMAIL=test@example.com", role+"_DATE="+date)
	}
	git.run(t, root, "git", "read-tree", "HEAD")
	git.run(t, root, "git", "add", "--all")
	tree := git.run(t, root, "git", "write-tree")
	commit = git.run(t, root, "git", "commit-tree", "--no-gpg-sign", "-p", "HEAD", "-m", "working tree", tree)
	git.run(t, root, "git", "update-ref", "refs/heads/published", commit)
	git.run(t, root, "git", "symbolic-ref", "HEAD", "refs/heads/published") // without tags, @latest is HEAD
	return repository, commit
}

// environment holds variables that are added to this process's own for a child process.
type environment []string

// newUser returns an environment in which the go command finds OncemQ in repository. Its module cache
// is empty, so that no earlier download can hide a missing version.
func newUser(t *testing.T, repository string) environment {
	goEnv := func(name string) string { return environment{}.run(t, ".", "go", "env", name) }
	downloads := "file://" + filepath.Join(goEnv("GOMODCACHE"), "cache", "download")
	return environment{
		"GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://" + repository + ".insteadOf",
		"GIT_CONFIG_VALUE_0=https://" + module,
		"GIT_ALLOW_PROTOCOL=file",
		"GOPRIVATE=" + module,
		"GOPROXY=" + downloads + "," + strings.TrimSuffix(goEnv("GOPROXY"), ",direct"),
		"GOSUMDB=off", // the test needs no service other than the module proxy
		"GOMODCACHE=" + t.TempDir(),
		"GOFLAGS=-modcacherw -trimpath -buildvcs=false",
		"GOWORK=off",
	}
}

func (e environment) with(variables ...string) environment {
	return append(e[:len(e):len(e)], variables...)
}

func (e environment) newModule(t *testing.T) string {
	dir := t.TempDir()
	e.run(t, dir, "go", "mod", "init", "example.com/app")
	return dir
}

// run runs a program in dir and returns its trimmed standard output. The program must succeed.
func (e environment) run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute) // only to stop a hang
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), e...), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", strings.Join(cmd.Args, " "), err, out, stderr.Bytes())
	}
	return strings.TrimSpace(string(out))
}

func startPostgres(t *testing.T) (url string) {
	server, err := localcluster.StartPostgres(t.Context())
	if errors.Is(err, localcluster.ErrNoPostgres) && os.Getenv("ONCEMQ_SETUP") == "" {
		t.Skip("skipped:", err)
	}
	check(t, err)
	t.Cleanup(func() { check(t, server.Close()) })
	return server.URL
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
