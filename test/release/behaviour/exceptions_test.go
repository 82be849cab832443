package behaviour

import (
	"os"
	"strings"
	"testing"
)

const wholePackage = "*"

// readExceptions returns the tests of a release, such as 0.6.0, that exceptions.txt lists, by their package.
func readExceptions(t *testing.T, release string) map[string][]string {
	tests := map[string][]string{}
	for line := range strings.Lines(string(must(os.ReadFile("exceptions.txt")))) {
		switch words := strings.Fields(line); {
		case len(words) == 0, strings.HasPrefix(words[0], "#"):
		case len(words) < 4:
			t.Errorf("exceptions.txt: %q needs a release, a package, a test and a reason", line)
		case words[0] == release:
			tests[words[1]] = append(tests[words[1]], words[2])
		}
	}
	return tests
}

func TestEveryExceptionHasAReason(t *testing.T) { readExceptions(t, "") }
