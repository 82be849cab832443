package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// asCommand makes the test binary act as the command.
const asCommand = "REPORT_TEST_AS_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		_ = os.Unsetenv("ONCEMQ_TEST_FIXED_DISK") // testkit has set it, which the real command does not import
		main()
		return
	}
	os.Exit(m.Run())
}

// project is a small checkout with one failure of each kind.
var project = map[string]string{
	"test/check.mk": "",
	"Makefile": "all:\n\t-$(REPORT) make bad good\n" +
		"\tcd test && $(REPORT) test -count=1 -timeout=0 ./mixed ./exits ./broken\n" +
		"good:\n\t@echo all is well\nbad:\n\t@echo no such tool; exit 1\n" +
		"idle:\n\tcd test && $(REPORT) test ./idle\n",
	"test/idle/a_test.go": `package a
import "testing"
func TestSkips(t *testing.T) { t.Skip("no database") }`,
	"test/go.mod": "module " + module + "/test\n\ngo 1.26\n",
	"test/mixed/a_test.go": `package a
import "testing"
func TestPasses(t *testing.T) { t.Log("chatter") }
func TestSkips(t *testing.T) { t.Skip("needs root") }
func TestFails(t *testing.T) { t.Run("a case", func(t *testing.T) { t.Error("wrong sum") }) }`,
	"test/exits/a_test.go": `package a
import ("fmt"; "os"; "testing")
func TestFailsFirst(t *testing.T) { t.Fail() }
func TestExits(t *testing.T) { fmt.Println("last words"); os.Exit(3) }`,
	"test/broken/a_test.go": "package a\nvar _ = misspelt",
}

// shell runs a script in dir, where $REPORT is the command.
func shell(t *testing.T, dir, script string) (output string, ok bool) {
	t.Helper()
	self, err := os.Executable()
	testkit.Must(t, err)
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), asCommand+"=1", "REPORT="+self, checkVariable+"=", "MAKEFLAGS=", "ONCEMQ_SETUP=",
		"ONCEMQ_LONG=", "ONCEMQ_NIGHTLY=", "CGO_ENABLED=0", "THIRD_PARTY_TESTS=", "VULNDB=", "NEED_VULNDB=", "SEED=7")
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

func TestEachFailureIsShownWithACommandThatRepeatsIt(t *testing.T) {
	dir := t.TempDir()
	for name, text := range project {
		testkit.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	output, ok := shell(t, dir, "$REPORT run make -s")
	if ok || !strings.HasSuffix(output, "\n1 passed, 5 failed, 1 skipped\n") {
		t.Fatalf("success is %v after\n%s", ok, output)
	}
	for _, hidden := range []string{"chatter", "all is well"} {
		if strings.Contains(output, hidden) {
			t.Errorf("%q comes from something that passed, and is in\n%s", hidden, output)
		}
	}
	if !strings.Contains(output, "1    needs root\n") {
		t.Errorf("the skip's reason is not in\n%s", output)
	}
	if _, summary, _ := strings.Cut(output, "The slowest tests:"); !strings.Contains(summary, "wrong sum") {
		t.Errorf("the summary does not say why a test has failed:\n%s", summary)
	}
	const goTest = "cd test && CGO_ENABLED=0 go test -count=1 "
	for command, cause := range map[string]string{
		"make bad SEED=7": "no such tool",
		goTest + "./mixed -timeout=0 -run '^TestFails$'": "wrong sum",
		goTest + "./exits -timeout=0":                    "last words",
		goTest + "./broken -timeout=0":                   "misspelt",
	} {
		if !strings.Contains(output, "\n  "+command+"\n") || !strings.Contains(output, cause) {
			t.Errorf("%q or %q is not in\n%s", command, cause, output)
		}
		if again, ok := shell(t, dir, command); ok || !strings.Contains(again, cause) {
			t.Errorf("%s does not fail with %q:\n%s", command, cause, again)
		}
	}

	if output, ok := shell(t, dir, "$REPORT make good"); !ok || !strings.Contains(output, " 0 failed") {
		t.Errorf("the next check has inherited a failure:\n%s", output)
	}
	if output, ok := shell(t, dir, "$REPORT make idle"); !ok || !strings.Contains(output, "] skip make idle") {
		t.Errorf("a target that has skipped all its tests is not shown as skipped:\n%s", output)
	}
	if output, ok := shell(t, dir, "$REPORT run false"); ok || !strings.Contains(output, " 1 failed") {
		t.Errorf("a failure outside the tests is not reported:\n%s", output)
	}
}

func TestParallelSubtestsCountTowardsTheirTest(t *testing.T) {
	g := newGoTest(&check{}, io.Discard, ".", nil, nil)
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	for _, e := range []event{
		{Time: at(0), Action: "run", Test: "TestA"},
		{Time: at(10), Action: "cont", Test: "TestA"},
		{Time: at(10), Action: "run", Test: "TestA/one"},
		{Time: at(10), Action: "run", Test: "TestA/two"},
		{Time: at(13), Action: passed, Test: "TestA/one", Elapsed: 3},
		{Time: at(14), Action: passed, Test: "TestA/two", Elapsed: 4},
		{Time: at(14), Action: passed, Test: "TestA"},
	} {
		e.Package = module + "/a"
		testkit.Must(t, g.handle(e))
	}
	var out strings.Builder
	summarize(&out, g.running[module+"/a"].results, &diskWatch{}, time.Second, false)
	if want := "tests:\n    4.0 s  a TestA\n\n"; !strings.Contains(out.String(), want) {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}

func TestFailedCheckSaysThatTheDiskWasNearlyFull(t *testing.T) {
	for name, c := range map[string]struct {
		least          uint64
		broken, warned bool
	}{
		"failed on a full disk": {gibibyte / 2, true, true},
		"failed with room":      {enoughFree, true, false},
		"passed on a full disk": {gibibyte / 2, false, false},
	} {
		disk := &diskWatch{dir: "/scratch"}
		for _, free := range []uint64{12 * gibibyte, c.least, 9 * gibibyte} {
			disk.note(free)
		}
		var out strings.Builder
		summarize(&out, nil, disk, time.Second, c.broken)
		if strings.Contains(out.String(), "/scratch had 12.0 GiB free at the start") != c.warned {
			t.Errorf("%s:%s", name, &out)
		}
	}
}
