//go:build linux

package guides

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/manual"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

const firstProgram = "docs/start/first-program.md"

func TestFirstProgramInGo(t *testing.T) { runFirstProgram(t, "go", "worker.go", "") }

func TestFirstProgramInJava(t *testing.T) {
	testkit.LongOnly(t) // each start compiles the source
	installed(t, "jms/jakarta/target/dependency")
	runFirstProgram(t, "java", "Worker.java", "export JDK_JAVA_OPTIONS=-XX:TieredStopAtLevel=1")
}

func TestFirstProgramInPython(t *testing.T) {
	runFirstProgram(t, "python", "worker.py", "ln -s '"+installed(t, ".cache/proton")+"' venv\n"+
		`export PYTHONPATH="$checkout/python"`)
}

func TestFirstProgramInNode(t *testing.T) {
	// stomp.Node installs the package beside its copy of a program.
	empty := t.TempDir() + "/empty.js"
	check(os.WriteFile(empty, nil, 0o600))
	args := stomp.Node(t, empty).Args
	runFirstProgram(t, "js", "worker.mjs", "ln -s '"+filepath.Dir(args[len(args)-1])+"/node_modules'")
}

// runFirstProgram follows the tutorial in one language. The tests have no network, so install, unless it is empty,
// replaces the page's first command for that language, which installs the client.
func runFirstProgram(t *testing.T, language, file, install string) {
	enter(t)
	page := must(manual.Read(root, firstProgram))
	at := slices.IndexFunc(page.Blocks, func(b manual.Block) bool { return b.Language == language })
	check(os.WriteFile(file, []byte(page.Blocks[at].Code), 0o600))
	setUp := strings.Split(page.Blocks[at+1].Code, "\n")
	if install != "" {
		setUp[0] = install
	}
	out := sh(t, "checkout='"+root+"'\n"+strings.Join(setUp, "\n")+page.Code("sh"))
	t.Log(out)

	// The machine's speed decides which outcome a commit has. The worker's report is true if the order comes again
	// after each rollback, and never after a commit.
	var truth string
	var receipts []string
	for _, order := range []string{"apples", "pears", "figs", "plums"} {
		truth += fmt.Sprintf("(commit %[1]s,rolled back,)*commit %[1]s,committed,", order)
		receipts = append(receipts, "paid: "+order)
	}
	reports := regexp.MustCompile(`(?m)(commit [a-z]+|^committed|^rolled back)$`).FindAllString(out, -1)
	if !regexp.MustCompile("^" + truth + "$").MatchString(strings.Join(reports, ",") + ",") {
		t.Errorf("the worker reported %q", reports)
	}
	if got := regexp.MustCompile(`paid: \w+`).FindAllString(out, -1); !slices.Equal(got, receipts) {
		t.Errorf("receipts %q, want %q", got, receipts)
	}
	if !regexp.MustCompile(`(?m)^orders +0 `).MatchString(out) {
		t.Error("orders are left")
	}
	if !strings.Contains(out, "no answer yet") {
		t.Error("no commit was waiting when the node was killed")
	}
}
