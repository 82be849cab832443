package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCommandsAndFlagsAreKept covers names, aliases, argument counts, and the types and defaults of flags.
func TestCommandsAndFlagsAreKept(t *testing.T) {
	t.Parallel()
	requireOnlyAdditions(t, "commands", func(t *testing.T, v version) surface {
		added := filepath.Join(v.tree(t), "internal", "cli", "zz_describe.go")
		overlay, err := json.Marshal(object{"Replace": object{added: testdata(t, "commands/describe.go")}})
		check(t, err)
		file := filepath.Join(t.TempDir(), "overlay.json")
		check(t, os.WriteFile(file, overlay, 0o644))

		s := surface{}
		out := run(t, v.tree(t), "go", "run", "-trimpath", "-overlay", file, "./cmd/oncemq")
		for line := range strings.Lines(string(out)) {
			s[strings.TrimSpace(line)] = true
		}
		return s
	})
}
