package repository

import (
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/zip"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// treeFile is a file of the working tree, in the form that package zip reads.
type treeFile string

func (f treeFile) Path() string                 { return string(f) }
func (f treeFile) Lstat() (os.FileInfo, error)  { return os.Lstat(string(f)) }
func (f treeFile) Open() (io.ReadCloser, error) { return os.Open(string(f)) }

// moduleFiles returns the files that "go get" would download if the working tree were committed.
func moduleFiles(t *testing.T) []string {
	listed := string(must(exec.Command("git", "ls-files", "-zco", "--exclude-standard").Output()))
	var files []zip.File
	for name := range strings.SplitSeq(listed, "\x00") {
		if _, err := os.Lstat(name); err == nil { // git also lists deleted files
			files = append(files, treeFile(name))
		}
	}
	checked, err := zip.CheckFiles(files)
	testkit.Must(t, err)
	return checked.Valid
}

func TestGoModuleHasOnlyWhatGoUsersNeed(t *testing.T) {
	t.Parallel()
	const maxBytes = 15_000_000
	// The first is the Java twin of a Go example. The binary embeds the second.
	const twin, console = "examples/database/Payments.java", "internal/console/web/"
	foreign := []string{".java", ".py", ".js", ".ts"}
	files := moduleFiles(t)
	var size int64
	for _, file := range files {
		info, err := os.Stat(file)
		testkit.Must(t, err)
		size += info.Size()
		isForeign := slices.Contains(foreign, path.Ext(file)) && file != twin && !strings.HasPrefix(file, console) &&
			!strings.Contains(file, "/testdata/")
		if isForeign || strings.HasPrefix(file, "docs/") || strings.Contains(file, "/testdata/logs/") {
			t.Errorf("the module has %s: give its folder a go.mod like that of docs", file)
		}
	}
	for _, file := range []string{"client.go", "cmd/oncemq/main.go", "examples/charge/main.go", console + "main.js"} {
		if !slices.Contains(files, file) {
			t.Errorf("the module lacks %s", file)
		}
	}
	t.Logf("%d files, %d bytes", len(files), size)
	if size > maxBytes {
		t.Errorf("the module has %d bytes; the limit is %d", size, maxBytes)
	}
}
