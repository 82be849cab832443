package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/oncemq/oncemq/internal/testkit"
)

func TestLongCheckContinuesWithTheStepsThatHaveNotPassed(t *testing.T) {
	dir := t.TempDir()
	// The step "interrupted" kills the command, which is the parent of its make.
	const makefile = "a/good last:\n\tprintf '$@ ' >>ran\n" +
		"bad:\n\tprintf '$@ ' >>ran; test -e repaired\n" +
		"interrupted:\n\tprintf '$@ ' >>ran; test -e calm || kill -9 $$(cut -d ' ' -f 4 /proc/$$PPID/stat)\n"
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "Makefile"), []byte(makefile), 0o644))
	for _, run := range []struct {
		before, ran, table string
		ok                 bool
	}{
		{"mkdir test; touch test/check.mk", "bad a/good interrupted ", "", false},
		{"touch calm", "bad interrupted last ", `one +FAIL: bad\n.* two +ok\n`, false},
		{"touch repaired", "bad ", `one +ok\n.* two +ok\n`, true},
		{"export ONCEMQ_NIGHTLY=1", "bad a/good interrupted last ", `one +ok\n.* two +ok\n`, true},
	} {
		output, ok := shell(t, dir, run.before+"; rm -f ran; $REPORT parts 'one bad a/good' 'two interrupted last'")
		ran, err := os.ReadFile(filepath.Join(dir, "ran"))
		testkit.Must(t, err)
		if ok != run.ok || string(ran) != run.ran || !regexp.MustCompile(run.table).MatchString(output) {
			t.Fatalf("after %q, success is %v, and the steps were %q:\n%s", run.before, ok, ran, output)
		}
	}
}
