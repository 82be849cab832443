package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// expectingFailure turns a test's first fatal error into a panic.
type expectingFailure struct{ testing.TB }

type expectedFailure string

func (expectingFailure) Fatal(args ...any) { panic(expectedFailure(fmt.Sprint(args...))) }

func (expectingFailure) Fatalf(format string, args ...any) {
	panic(expectedFailure(fmt.Sprintf(format, args...)))
}

// eachMutant calls f once for each mutant, with only that one enabled. It skips the test in a build without mutants.
func eachMutant(t *testing.T, mutants []mutant.Mutant, f func(mutant.Mutant)) {
	t.Helper()
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	defer mutant.Set("")
	for _, m := range mutants {
		if !mutant.Set(m) {
			t.Fatalf("there is no mutant %q", m)
		}
		f(m)
	}
}

func TestSendTestsFindMutants(t *testing.T) {
	eachMutant(t, mutant.Sends(), func(m mutant.Mutant) {
		t.Run(string(m), func(t *testing.T) {
			defer func() {
				failure, ok := recover().(expectedFailure)
				if !ok {
					t.Error("no test has failed")
				}
				t.Logf("%.200s", failure)
			}()
			for _, test := range []func(testing.TB){
				testOtherBodyIsOneDeadLetter, testRetryOfOtherBodyTakesRoutes, testOutboxEventAwaitsALastingReader,
				testOnlyExplicitLimitsOnIDsRemain, testBusiestAddressLosesItsIDs, testExpiryBeforeDelay,
				testPolicyTTLAfterDelay,
				testFalseSender, testFollowerThatExpires, testShapingSettings,
			} {
				test(expectingFailure{t})
			}
		})
	})
}
