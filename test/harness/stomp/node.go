package stomp

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const root = "../../../"

// Node returns an unstarted command that runs an ES module. It can import the files beside it, this checkout's package
// oncemq, and the packages of test/clients/javascript/package.json. $ONCEMQ_NODE_PACKAGES can name another
// installation of those.
func Node(t testing.TB, file string, args ...string) *exec.Cmd {
	t.Helper()
	return NodeWithPackageOf(t, root, file, args...)
}

// NodeWithPackageOf is Node with the package oncemq of another source tree, such as a release's.
func NodeWithPackageOf(t testing.TB, tree, file string, args ...string) *exec.Cmd {
	t.Helper()
	built := buildPackageOf(t, tree)
	installed := filepath.Dir(built)
	// Node.js looks for packages beside the file and above it, so it runs a copy.
	dir := t.TempDir()
	testkit.Must(t, os.MkdirAll(dir+"/program/node_modules", 0o700))
	testkit.Must(t, os.Symlink(installed+"/node_modules", dir+"/node_modules"))
	testkit.Must(t, os.Symlink(built, dir+"/program/node_modules/oncemq"))
	files := read(t, filepath.Dir(file), "*.js", filepath.Base(file))
	files["package.json"] = `{"type": "module"}`
	write(t, dir+"/program", files)
	return Command("node", append([]string{filepath.Join(dir, "program", filepath.Base(file))}, args...)...)
}

// NodeWithORMs is Node for a module that can also import the large packages of orms/package.json. Only the long form
// has them. They come with a Node.js that is new enough for them.
func NodeWithORMs(t testing.TB, file string, args ...string) *exec.Cmd {
	t.Helper()
	orms, err := filepath.Abs(root + ".cache/orms")
	testkit.Must(t, err)
	cluster.NeedSetup(t, orms+"/ready")
	cmd := Node(t, file, args...)
	cmd.Path = orms + "/node/bin/node"
	for _, name := range []string{"@prisma", "express", "sequelize", "typeorm"} {
		testkit.Must(t, os.Symlink(orms+"/node_modules/"+name, filepath.Dir(cmd.Args[1])+"/node_modules/"+name))
	}
	return cmd
}

// BuildPackage compiles the package oncemq, once for each state of its source, and returns its directory. Node calls
// it too. A test calls it before it starts a time limit, because compiling can take minutes on a busy machine.
func BuildPackage(t testing.TB) string {
	t.Helper()
	return buildPackageOf(t, root)
}

func buildPackageOf(t testing.TB, tree string) string {
	t.Helper()
	cluster.NeedSetup(t, tools+"/node_modules/typescript")
	installed, err := filepath.Abs(cmp.Or(os.Getenv("ONCEMQ_NODE_PACKAGES"), tools))
	testkit.Must(t, err)
	// Tests in this and in other processes wait for one build. Closing the directory releases the lock.
	lock, err := os.Open(installed)
	testkit.Must(t, err)
	defer func() { testkit.Must(t, lock.Close()) }()
	testkit.Must(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	source := read(t, tree, "package.json", "javascript/tsconfig.json", "javascript/src/*.ts")
	built := fmt.Sprintf("%s/package-%x", installed, sha256.Sum256(fmt.Append(nil, source)))
	if _, err := os.Stat(built); err == nil {
		return built
	}
	work, err := os.MkdirTemp(installed, "building")
	testkit.Must(t, err)
	defer func() { testkit.Must(t, os.RemoveAll(work)) }()
	write(t, work, source)
	// "make lint" checks the types.
	tsc := Command(installed+"/node_modules/.bin/tsc", "-p", work+"/javascript", "--noCheck", "--declaration", "false")
	if out, err := tsc.CombinedOutput(); err != nil {
		t.Fatalf("tsc: %v\n%s", err, out)
	}
	if err := os.Rename(work, built); !os.IsExist(err) { // an older checkout takes no lock
		testkit.Must(t, err)
	}
	return built
}

// read returns the files that match the patterns, by their paths below dir.
func read(t testing.TB, dir string, patterns ...string) map[string]string {
	files := map[string]string{}
	for _, pattern := range patterns {
		names, err := fs.Glob(os.DirFS(dir), pattern)
		testkit.Must(t, err)
		for _, name := range names {
			text, err := os.ReadFile(filepath.Join(dir, name))
			testkit.Must(t, err)
			files[name] = string(text)
		}
	}
	return files
}

func write(t testing.TB, dir string, files map[string]string) {
	for name, text := range files {
		path := filepath.Join(dir, name)
		testkit.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		testkit.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
}
