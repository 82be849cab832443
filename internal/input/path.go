package input

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"
)

// Path removes the spaces and quotes around a file name, and replaces a leading ~ or ~USER with the home directory.
// Shells do not expand ~ in files, in quotes or after --flag=.
func Path(text string) (string, error) {
	name := Clean(text)
	rest, ok := strings.CutPrefix(name, "~")
	if !ok {
		return name, nil
	}
	owner, rest, _ := strings.Cut(rest, "/")
	if home, err := os.UserHomeDir(); err == nil && owner == "" {
		return filepath.Join(home, rest), nil
	}
	account, err := user.Current()
	if owner != "" {
		account, err = user.Lookup(owner)
	}
	if err != nil || account.HomeDir == "" {
		return "", fmt.Errorf("the home directory for %.100q is unknown; write the full path, or ./ before a name "+
			"that begins with ~", "~"+owner)
	}
	return filepath.Join(account.HomeDir, rest), nil
}
