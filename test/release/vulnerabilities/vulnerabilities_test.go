package vulnerabilities

import (
	"cmp"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	root        = "../../.."
	govulncheck = "golang.org/x/vuln/cmd/govulncheck@v1.11.0"
)

func reach(database string) error {
	const index = "/index/db.json"
	if folder, ok := strings.CutPrefix(database, "file://"); ok {
		_, err := os.Stat(folder + index)
		return err
	}
	client := http.Client{Timeout: 10 * time.Second}
	answer, err := client.Get(database + index)
	if err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK {
		err = errors.New(answer.Status)
	}
	return errors.Join(err, answer.Body.Close())
}

func TestNoModuleCallsVulnerableCode(t *testing.T) {
	database := cmp.Or(os.Getenv("VULNDB"), "https://vuln.go.dev")
	if err := reach(database); err != nil && os.Getenv("NEED_VULNDB") != "" {
		t.Fatalf("govulncheck has no database: %v", err)
	} else if err != nil {
		t.Skipf("govulncheck has no database: %s cannot be reached", database)
	}
	// The modules in testdata are complete only while a test has generated their code. Those without a go.sum
	// have no code.
	files, err := exec.Command("git", "-C", root, "ls-files", "go.sum", "*/go.sum", ":!*/testdata/*").Output()
	testkit.Must(t, err)
	if len(files) == 0 {
		t.Fatal("git lists no module")
	}
	for file := range strings.FieldsSeq(string(files)) {
		t.Run(file, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "go", "run", govulncheck, "-db", database, "./...")
			cmd.Dir = filepath.Join(root, filepath.Dir(file))
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v:\n%s", err, out)
			}
		})
	}
}
