// Package checkout finds the repository in which a test runs.
package checkout

import (
	"errors"
	"os"
	"path/filepath"
)

// Root returns the absolute path of the repository's top folder. It fails if the working directory is outside it.
func Root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "test", "check.mk")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the working directory is not inside the repository")
}
