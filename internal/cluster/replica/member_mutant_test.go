package replica

import (
	"os"
	"os/exec"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// TestMembersUnderCrashes must detect each deliberate bug in membership changes. It runs in a child process,
// because a detected bug can end the process.
func TestMembersFindMutants(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	for _, m := range append(mutant.Members(), "") {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestMembersUnderCrashes$", "-test.timeout=2m")
		cmd.Env = append(os.Environ(), "ONCEMQ_TEST_MUTANT="+string(m))
		if out, err := cmd.CombinedOutput(); (err == nil) != (m == "") {
			t.Errorf("%q: %v\n%s", m, err, out)
		}
	}
}
