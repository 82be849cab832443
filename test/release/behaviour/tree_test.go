package behaviour

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/checkout"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// product has the paths that come from today's tree, as patterns of git. Read only.
var product = []string{
	":(glob)*.go", "cmd", "internal", "onceotel", "oncesql", "oncetest", "go.mod", "go.sum", "test/go.mod", "test/go.sum",
	"jms", ":!jms/spring/test", "python", ":!python/tests", "javascript", ":!javascript/test", "package.json",
	"packaging",
}

// built has the results of today's set-up that the release's tests use. Read only.
var built = []string{
	".cache/bin", ".cache/brokers", ".cache/clients", ".cache/console", ".cache/containers", ".cache/mysql",
	".cache/orms", ".cache/proton", ".cache/released", ".cache/rhea", ".cache/stomp", "jms/*/target",
}

// reworded has, by page, a line of output in the release's manual that is advice for people and has changed since.
// One test runs many pages in one script, so an exception for it would hide all the others. Read only.
var reworded = map[string]string{}

// upgraded has, by file, the old and the new text of a setting that an upgrade step changes. All of the release's
// database tests share these servers, so a break for each would hide what else they show. Read only.
var upgraded = map[string][]string{}

// ourDependency matches the name and the version of one of our jars in a POM. Its group ends before the version.
var ourDependency = regexp.MustCompile(`(<artifactId>oncemq-[^<]+</artifactId>\s*<version>)[^<]+`)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// cloneRelease returns a new checkout of the commit. It has the history, from which some tests build older releases.
func cloneRelease(t *testing.T, commit string) (tree string) {
	tree = t.TempDir()
	run(t, tree, "git", "clone", "--quiet", "--shared", "--no-checkout", must(checkout.Root()), ".")
	run(t, tree, "git", "checkout", "--quiet", commit)
	return tree
}

// replaceProduct puts today's product into the tree, with its uncommitted changes. Of the Go tests beside the product,
// only those of the release remain that use a package from outside.
func replaceProduct(t *testing.T, tree string) {
	for _, name := range productFiles(t, tree) {
		if file := filepath.Join(tree, name); !isExternalTest(file) {
			testkit.Must(t, os.Remove(file))
		}
	}
	today := must(checkout.Root())
	for _, name := range productFiles(t, today) {
		from, to := filepath.Join(today, name), filepath.Join(tree, name)
		info, err := os.Stat(from)
		if os.IsNotExist(err) || strings.HasSuffix(name, "_test.go") {
			continue
		}
		testkit.Must(t, err)
		testkit.Must(t, os.MkdirAll(filepath.Dir(to), 0o755))
		testkit.Must(t, os.WriteFile(to, must(os.ReadFile(from)), info.Mode()))
	}
}

func productFiles(t *testing.T, tree string) []string {
	args := slices.Concat([]string{"ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"}, product)
	return strings.FieldsFunc(run(t, tree, "git", args...), func(r rune) bool { return r == 0 })
}

func isExternalTest(file string) bool {
	if !strings.HasSuffix(file, "_test.go") {
		return false
	}
	parsed := must(parser.ParseFile(token.NewFileSet(), file, nil, parser.PackageClauseOnly))
	return strings.HasSuffix(parsed.Name.Name, "_test")
}

// setUp lends today's tools and jars to the tree, and builds the release's Java programs.
func setUp(t *testing.T, tree string) {
	today := must(checkout.Root())
	cluster.NeedSetup(t, today+"/jms/spring/target/ready")
	for _, name := range glob(today, built...) {
		link := filepath.Join(tree, name)
		testkit.Must(t, os.MkdirAll(filepath.Dir(link), 0o755))
		testkit.Must(t, os.Symlink(filepath.Join(today, name), link))
	}
	upgradeDependencies(t, tree, versionOf(today))
	buildJava(t, tree+"/test/harness/jms", "target", "package")
	buildJava(t, tree+"/jms/spring/test", "target/boot3", "-P", "boot3", "test-compile", "dependency:copy-dependencies")
	for _, example := range glob(tree, "examples/spring*") {
		buildJava(t, filepath.Join(tree, example), "target",
			"compile", "dependency:copy-dependencies", "-DoutputDirectory=target/lib", "-DincludeScope=runtime")
	}
	// Otherwise the tests would compile these programs in turn, while their time limits run.
	for _, client := range []string{"imq-6.5.0", "hornetq-2.4.9", "artemis-2.57.0", "activemq-6.4.0"} {
		run(t, tree, "bash", "test/harness/clients/run.sh", client, "--classpath")
	}
}

// dropRewordedLines removes the lines of reworded from the release's manual.
func dropRewordedLines(t *testing.T, tree string) {
	for page, line := range reworded {
		file := filepath.Join(tree, page)
		before, after, found := strings.Cut(string(must(os.ReadFile(file))), line)
		if !found {
			t.Fatalf("the release's %s does not show %q: remove it from reworded", page, line)
		}
		testkit.Must(t, os.WriteFile(file, []byte(before+after), 0o644))
	}
}

// takeUpgradeSteps changes the settings of upgraded, as a user would.
func takeUpgradeSteps(t *testing.T, tree string) {
	for name, texts := range upgraded {
		file := filepath.Join(tree, name)
		before, after, found := strings.Cut(string(must(os.ReadFile(file))), texts[0])
		if !found {
			t.Fatalf("the release's %s does not have %q: remove it from upgraded", name, texts[0])
		}
		testkit.Must(t, os.WriteFile(file, []byte(before+texts[1]+after), 0o644))
	}
}

// upgradeDependencies gives our jars the new version in the POMs of the release's programs and manual, as a user would.
// Their other dependencies stay, because today's examples may have different ones.
func upgradeDependencies(t *testing.T, tree, version string) {
	for _, name := range glob(tree, "examples/*/pom.xml", "jms/spring/test/pom.xml", "docs/*/*.md") {
		file := filepath.Join(tree, name)
		upgraded := ourDependency.ReplaceAll(must(os.ReadFile(file)), []byte("${1}"+version))
		testkit.Must(t, os.WriteFile(file, upgraded, 0o644))
	}
}

// buildJava runs Maven's goals in a project, and marks its folder output as set up.
func buildJava(t *testing.T, project, output string, goals ...string) {
	run(t, project, "mvn", append([]string{"-q", "-B"}, goals...)...)
	testkit.Must(t, os.WriteFile(filepath.Join(project, output, "ready"), nil, 0o644))
}

// versionOf returns the version of the product in a tree, such as 0.7.0.
func versionOf(tree string) string {
	return strings.TrimSpace(string(must(os.ReadFile(tree + "/packaging/VERSION"))))
}

// glob returns the paths that match one of the patterns. Both are relative to dir.
func glob(dir string, patterns ...string) (names []string) {
	for _, pattern := range patterns {
		names = append(names, must(fs.Glob(os.DirFS(dir), pattern))...)
	}
	return names
}
