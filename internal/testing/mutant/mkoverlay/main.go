// Command mkoverlay writes the mutants' overlay to .cache/mutants/overlay.json, and prints the import paths of the
// packages that it edits. Run it in the repository's root.
package main

import (
	"fmt"
	"maps"
	"os"
	"path"
	"slices"

	"github.com/oncemq/oncemq/internal/testing/mutant"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "mkoverlay:", err)
		os.Exit(1)
	}
}

func run() error {
	files, err := mutant.Overlay(".")
	if err != nil {
		return err
	}
	if _, err := files.Write(".", ".cache/mutants"); err != nil {
		return err
	}
	packages := map[string]bool{}
	for file := range files {
		packages[path.Dir(file)] = true
	}
	for _, dir := range slices.Sorted(maps.Keys(packages)) {
		if _, err := fmt.Fprintln(os.Stdout, "github.com/oncemq/oncemq/"+dir); err != nil {
			return err
		}
	}
	return nil
}
