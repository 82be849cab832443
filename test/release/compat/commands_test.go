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
	requireOnlyAdditions(t, func(t *testing.T, v version) surface {
		added, source := describer(t, v)
		overlay, err := json.Marshal(object{"Replace": object{added: source}})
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

// describer returns the path at which describe.go joins the package that has rootCommand, and the file to put there.
// The first release has its commands in cmd/oncemq, and later versions in internal/cli.
func describer(t *testing.T, v version) (path, source string) {
	source = testdata(t, "commands/describe.go")
	dir := filepath.Join(v.tree(t), "internal", "cli")
	if _, err := os.Stat(dir); err != nil {
		return filepath.Join(v.tree(t), "cmd", "oncemq", "zz_describe.go"), source
	}
	text, err := os.ReadFile(source)
	check(t, err)
	source = filepath.Join(t.TempDir(), "describe.go")
	check(t, os.WriteFile(source, []byte(strings.Replace(string(text), "package main", "package cli", 1)), 0o644))
	return filepath.Join(dir, "zz_describe.go"), source
}
