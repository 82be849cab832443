package repair_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// Each mutant of the repair must fail the test that guards its rule. The test runs in a child process.
func TestRepairTestsFindMutants(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	tests := map[mutant.Mutant]string{
		mutant.RangeUnanchored: "^TestRepairAcceptsOnlyEntriesOfTheSameLog$",
		mutant.StateBelowLog:   "^TestRepairAcceptsOnlyACheckpointThatFits$",
	}
	for _, m := range mutant.Repairs() {
		for _, on := range []mutant.Mutant{m, ""} {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+tests[m], "-test.timeout=2m")
			cmd.Env = append(os.Environ(), "ONCEMQ_TEST_MUTANT="+string(on))
			if out, err := cmd.CombinedOutput(); (err == nil) != (on == "") {
				t.Errorf("%q, %s: %v\n%s", on, tests[m], err, out)
			}
		}
	}
}
