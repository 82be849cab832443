package behaviour

import (
	"os"
	"strings"
	"testing"
)

const wholePackage = "*"

// readExceptions returns the tests that exceptions.txt lists, by their package.
func readExceptions(t *testing.T) map[string][]string {
	tests := map[string][]string{}
	for line := range strings.Lines(string(must(os.ReadFile("exceptions.txt")))) {
		switch words := strings.Fields(line); {
		case len(words) == 0, strings.HasPrefix(words[0], "#"):
		case len(words) < 3:
			t.Errorf("exceptions.txt: %q needs a package, a test and a reason", line)
		default:
			tests[words[0]] = append(tests[words[0]], words[1])
		}
	}
	return tests
}

func TestEveryExceptionHasAReason(t *testing.T) { readExceptions(t) }
