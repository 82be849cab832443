package mutant

import "testing"

func TestMutantsCanBeEnabledOnlyWithTheBuildTag(t *testing.T) {
	if Set(NoSync) != Enabled || On(NoSync) != Enabled || On(HalfCommit) {
		t.Errorf("with the build tag %v: %s is on: %v, %s: %v", Enabled, NoSync, On(NoSync), HalfCommit, On(HalfCommit))
	}
	if Set("no-such-bug") || On("no-such-bug") {
		t.Error("an undefined mutant was enabled")
	}
	if Set("") != Enabled || On(NoSync) {
		t.Error("the mutant cannot be disabled")
	}
}
