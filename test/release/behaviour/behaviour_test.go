package behaviour

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/breaks"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// blackBoxes has the patterns of the packages whose tests use the product as programs and operators do. Read only.
var blackBoxes = []string{
	".", "oncesql", "oncetest", "test/clients/*", "test/guarantees/*", "test/operations/*", "test/release/docs",
}

var (
	// ofTheManual matches the names of the tests that run an example or a guide. It matches no subtest.
	ofTheManual = regexp.MustCompile(`^Test\w*(Example|Guide|FirstProgram|OfThePage|Snippets)\w*$`)
	// underKills matches those of them that kill a program, the nodes and a database for minutes.
	underKills = regexp.MustCompile(`BooksEachPaymentOnce|SpringArtemis`)
)

// staysSkipped reports whether a test that the release's fast form skips is not run in its long form either.
func staysSkipped(test string) bool {
	return !ofTheManual.MatchString(test) || underKills.MatchString(test) && !testkit.Nightly()
}

func TestLastReleasePassesItsTestsWithTodaysProduct(t *testing.T) {
	testkit.LongOnly(t)
	tree := cloneRelease(t, oldversions.Last())
	exceptions := readExceptions(t)
	replaceProduct(t, tree)
	dropRewordedLines(t, tree)
	takeUpgradeSteps(t, tree)
	followMovedPackages(t, tree)
	setUp(t, tree)
	for _, name := range glob(tree, blackBoxes...) {
		if slices.Contains(exceptions[name], wholePackage) {
			continue
		}
		t.Run(filepath.Base(filepath.Join("oncemq", name)), func(t *testing.T) {
			t.Parallel()
			broken := breaks.In(t, name)
			dir, skip := filepath.Join(tree, name), "-skip="+exactly(slices.Concat(exceptions[name], broken))
			skipped := goTest(t, dir, "ONCEMQ_LONG=", skip)
			skipped = slices.DeleteFunc(skipped, staysSkipped)
			if len(skipped) > 0 {
				goTest(t, dir, "ONCEMQ_LONG=1", skip, "-run="+exactly(skipped))
			}
			stillBroken := slices.DeleteFunc(broken, func(test string) bool { return passes(t, dir, test) })
			breaks.Require(t, name, stillBroken, "repair it")
		})
	}
}

// exactly returns the pattern for -run or -skip that matches the named tests and subtests.
func exactly(tests []string) string {
	var patterns []string
	for _, test := range tests {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^")+"$")
	}
	return strings.Join(patterns, "|")
}

func testCommand(t *testing.T, dir, form string, flags ...string) *exec.Cmd {
	// With -trimpath, the build cache is hit wherever the tree is.
	args := []string{"test", "-trimpath", "-vet=off", "-count=1", "-parallel=3"}
	cmd := exec.CommandContext(t.Context(), "go", append(args, flags...)...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), form, "ONCEMQ="+cluster.Binary(t), "ONCEMQ_NIGHTLY=")
	return cmd
}

// passes reports whether a test passes or does not exist. A broken one often waits in vain, so its time is short.
func passes(t *testing.T, dir, test string) bool {
	return testCommand(t, dir, "ONCEMQ_LONG=1", "-timeout=1m", "-run="+exactly([]string{test})).Run() == nil
}

// goTest runs the package in dir with form in its environment, and returns the tests that have skipped themselves. If
// the package fails, it fails t with the output of all that has not passed.
func goTest(t *testing.T, dir, form string, flags ...string) (skipped []string) {
	cmd := testCommand(t, dir, form, append(flags, "-json", "-timeout=30m")...)
	cmd.Stderr = t.Output()
	events, err := cmd.Output()
	output, passed := map[string][]string{}, 0
	for line := range bytes.Lines(events) {
		var e struct{ Action, Test, Output string }
		testkit.Must(t, json.Unmarshal(line, &e))
		switch {
		case e.Test != "" && e.Action == "pass":
			passed++
			delete(output, e.Test)
		case e.Test != "" && e.Action == "skip":
			skipped = append(skipped, e.Test)
			delete(output, e.Test)
		default:
			output[e.Test] = append(output[e.Test], e.Output)
		}
	}
	t.Logf("with %s, %d tests passed and %d skipped themselves", form, passed, len(skipped))
	if err != nil {
		for _, lines := range output {
			t.Log(strings.Join(lines, ""))
		}
		t.Errorf("%s: %v", cmd, err)
	}
	return skipped
}
