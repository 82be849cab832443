//go:build linux

package guards

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// editedBuild is the product and its tests, with all edits compiled in.
type editedBuild struct {
	root, dir string
	env       []string
	steps     sync.Map // the functions of once, by name
}

func newEditedBuild(t *testing.T, table []row) *editedBuild {
	top, err := filepath.Abs(root)
	testkit.Must(t, err)
	b := &editedBuild{root: top, dir: filepath.Join(top, ".cache", "guards")}
	overlay, err := editedFiles(t, table).Write(top, b.dir)
	testkit.Must(t, err)
	// The tests run in their fast form, because that is what each change must pass.
	b.env = append(os.Environ(), "ONCEMQ_LONG=", "ONCEMQ="+b.fileFor("oncemq"),
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
	testkit.Must(t, b.compile("cmd/oncemq", "build", "-o", b.fileFor("oncemq")))
	return b
}

func (b *editedBuild) fileFor(name string) string {
	return filepath.Join(b.dir, strings.ReplaceAll(name, "/", "-"))
}

// once runs the first step of a name, and gives its result to all callers.
func (b *editedBuild) once(name string, step func() error) error {
	first, _ := b.steps.LoadOrStore(name, sync.OnceValue(step))
	return first.(func() error)()
}

func (b *editedBuild) compile(dir string, args ...string) error {
	cmd := exec.Command("go", append(args, "-ldflags=-s")...)
	cmd.Dir = filepath.Join(b.root, dir)
	cmd.Env = b.env
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("compiling %s: %w\n%s", dir, err, out)
	}
	return nil
}

// run runs a test, "DIR: NAME", with the edit id switched on. It gets namespaces of its own, because a broken node may
// listen on all addresses, and a test that crashes leaves its nodes running.
func (b *editedBuild) run(t *testing.T, test, id string) (output string, err error) {
	dir, name, _ := strings.Cut(test, ": ")
	cmd := exec.Command("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-c", `ip link set lo up && "$@"`, "sh")
	if strings.Contains(name, "Samba") {
		cmd = exec.Command("./samba.sh") // it creates such namespaces too
	}
	cmd.Args = append(cmd.Args, b.fileFor(dir), "-test.v", "-test.failfast", "-test.timeout=15m", "-test.run=^"+name+"$")
	cmd.Dir = filepath.Join(b.root, dir)
	cmd.Env = append([]string{switchVariable + "=" + id}, b.env...)
	out, err := cmd.CombinedOutput()
	if saveErr := os.WriteFile(b.fileFor(dir+"/"+name+"."+id+".log"), out, 0o644); saveErr != nil {
		t.Error(saveErr)
	}
	return string(out), err
}

// passes returns an error unless a test passes while all edits are off. A skipped test does not pass.
func (b *editedBuild) passes(t *testing.T, test string) error {
	dir, name, _ := strings.Cut(test, ": ")
	compile := func() error { return b.compile(dir, "test", "-c", "-vet=off", "-o", b.fileFor(dir)) }
	if err := b.once(dir, compile); err != nil {
		return err
	}
	return b.once(test, func() error {
		if out, err := b.run(t, test, "off"); err != nil || !strings.Contains(out, "--- PASS: "+name+" ") {
			return fmt.Errorf("%s does not pass without an edit:\n%s", test, out)
		}
		return nil
	})
}

// failure matches the output of a test that has failed or crashed.
var failure = regexp.MustCompile(`(?m)^(--- FAIL|panic): `)

func (b *editedBuild) wantFailure(t *testing.T, test string, e edit) {
	testkit.Must(t, b.passes(t, test))
	switch out, err := b.run(t, test, e.id()); {
	case err == nil:
		t.Errorf("%s passes despite %v", test, e)
	case !failure.MatchString(out) || strings.Contains(out, "panic: test timed out"):
		t.Errorf("%s gives no result for %v: %v\n%s", test, e, err, out)
	default:
		t.Logf("%s detects %v", test, e)
	}
}

func TestEveryEditFailsItsTests(t *testing.T) {
	testkit.LongOnly(t)
	table := readTable(t)
	b := newEditedBuild(t, table)
	for _, r := range table {
		for _, e := range r.Edits {
			for _, test := range r.testsOf(t, e) {
				_, name, _ := strings.Cut(test, ": ")
				t.Run(name+"."+e.id(), func(t *testing.T) {
					t.Parallel()
					t.Log(r.Statement, "…")
					b.wantFailure(t, test, e)
				})
			}
		}
	}
}
