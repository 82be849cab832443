package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestLongCheckContinuesWithTheStepsThatHaveNotPassed(t *testing.T) {
	dir := t.TempDir()
	// The step "interrupted" kills the command, which is the parent of its make.
	const makefile = "a/good last large:\n\tprintf '$@ ' >>ran\n" +
		"bad:\n\tprintf '$@ ' >>ran; test -e repaired\n" +
		"interrupted:\n\tprintf '$@ ' >>ran; test -e calm || kill -9 $$(cut -d ' ' -f 4 /proc/$$PPID/stat)\n"
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "Makefile"), []byte(makefile), 0o644))
	const parts = "# two parts\none bad\none a/good\ntwo interrupted last nightly: large\n"
	testkit.Must(t, os.Mkdir(filepath.Join(dir, "test"), 0o755))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, partsFile), []byte(parts), 0o644))
	for _, run := range []struct {
		before, ran, table string
		ok                 bool
	}{
		{"touch test/check.mk", "bad a/good interrupted ", "", false},
		{"touch calm", "bad interrupted last ", `one +FAIL: bad\n.* two +ok\n`, false},
		{"touch repaired; $REPORT long misspelt", "bad ", `one +ok\n.* two +ok\n`, true},
		{"export ONCEMQ_NIGHTLY=1", "bad a/good interrupted last large ", `one +ok\n.* two +ok\n`, true},
		{"$REPORT long two", "bad a/good ", `one +ok\n.* two +ok\n`, true},
	} {
		output, ok := shell(t, dir, run.before+"; rm -f ran; $REPORT long-continue")
		ran, err := os.ReadFile(filepath.Join(dir, "ran"))
		testkit.Must(t, err)
		if ok != run.ok || string(ran) != run.ran || !regexp.MustCompile(run.table).MatchString(output) {
			t.Fatalf("after %q, success is %v, and the steps were %q:\n%s", run.before, ok, ran, output)
		}
	}
}

func TestMisspeltPartKeepsTheOutputOfTheLastCheck(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "Makefile"), []byte("bad:\n\techo its reason; false\n"), 0o644))
	testkit.Must(t, os.Mkdir(filepath.Join(dir, "test"), 0o755))
	testkit.Must(t, os.WriteFile(filepath.Join(dir, partsFile), []byte("one bad\n"), 0o644))
	output, kept := shell(t, dir, "touch test/check.mk; $REPORT long; $REPORT long misspelt; "+
		"$REPORT long-continue misspelt; grep -r 'its reason' "+outputDir)
	if !kept {
		t.Errorf("the failed step's output is gone:\n%s", output)
	}
}
