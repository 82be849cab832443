package cluster

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Run runs a command of the binary, without the user's connection profiles, and stops it after three minutes.
func Run(tb testing.TB, stdin string, args ...string) (stdout, stderr string, err error) {
	tb.Helper()
	binary := Binary(tb)
	ctx, cancel := context.WithTimeout(tb.Context(), 3*time.Minute)
	defer cancel()
	var out, errOut strings.Builder
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+tb.TempDir())
	if _, benchmark := tb.(*testing.B); !benchmark && !testkit.Long() && !slices.Contains(args, "serve") {
		cmd.Env = append(cmd.Env, "GOGC=400") // collecting garbage takes a third of a short command's time
	}
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	err = cmd.Run()
	return out.String(), errOut.String(), err
}

// CLI runs a command against the admin API at adminAddr, and returns its standard output. The command must succeed.
func CLI(tb testing.TB, adminAddr, stdin string, args ...string) string {
	tb.Helper()
	stdout, stderr, err := Run(tb, stdin, append(args, "--admin", adminAddr)...)
	if err != nil {
		tb.Fatalf("oncemq %s: %v\n%s%s", strings.Join(args, " "), err, stdout, stderr)
	}
	return stdout
}

// NeedSetup skips the test if a file that "make setup" installs is missing. If ONCEMQ_SETUP is set, as it is in CI,
// it fails the test instead.
func NeedSetup(tb testing.TB, path string) {
	tb.Helper()
	if _, err := os.Stat(path); err != nil {
		if os.Getenv("ONCEMQ_SETUP") != "" {
			tb.Fatalf("%s is missing after make setup: %v", path, err)
		}
		tb.Skipf("run make setup first: %v", err)
	}
}
