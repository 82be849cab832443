package cli

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestBootstrapIsAnAliasOfFounderInEverySource(t *testing.T) {
	for _, name := range []string{"bootstrap", "founder"} {
		file := filepath.Join(t.TempDir(), "oncemq.yaml")
		if err := os.WriteFile(file, []byte(name+": mq1\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"--" + name, "mq1"}, {"--set", name + "=mq1"}, {"-c", file}} {
			wantFounder(t, args...)
		}
	}
	t.Setenv("ONCEMQ_BOOTSTRAP", "mq1")
	wantFounder(t)
}

func wantFounder(t *testing.T, args ...string) {
	t.Helper()
	var out bytes.Buffer
	code := run(t.Context(), append([]string{"config", "show"}, args...), &out, &out)
	if code != exitOK || !regexp.MustCompile(`founder +mq1`).Match(out.Bytes()) {
		t.Errorf("config show %v: status %d, output %q; want founder set to mq1", args, code, &out)
	}
}

func TestUndrainAndReviveAreOneCommand(t *testing.T) {
	root := rootCommand(io.Discard)
	for _, name := range []string{"undrain", "revive"} {
		if c, rest, err := root.Find([]string{"cluster", name}); err != nil || len(rest) > 0 || c.Name() != "undrain" {
			t.Errorf("cluster %s finds %q with arguments %v: %v", name, c.Name(), rest, err)
		}
	}
}
