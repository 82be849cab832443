package guards

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/overlay"
)

// switchVariable is the environment variable with the ID of the edit that is on.
const switchVariable = "BROKEN_GUARD"

// switchSource is added to each edited package.
const switchSource = `import "os"

var brokenGuard = os.Getenv("` + switchVariable + `")

func unlessBroken[T any](right, wrong T, id string) T {
	if brokenGuard == id {
		return wrong
	}
	return right
}
`

// edit is one change to a function of the product. It has either Use or Run.
type edit struct {
	In    string   // a package below internal, a space, and a function or Type.method
	Find  string   // text that occurs once in that function, or "" for its start
	Use   string   // the value that replaces the expression Find; both are always evaluated
	Run   string   // statements that run before Find
	Fails []string // the tests that must fail, if not all of the statement's
}

// id depends only on the change, so that a new row leaves the other packages in the build cache.
func (e edit) id() string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(e.String()))) }

func (e edit) String() string {
	if e.Use != "" {
		return fmt.Sprintf("%s with `%s` for `%s`", e.In, e.Use, e.Find)
	}
	return fmt.Sprintf("%s with `%s` before `%s`", e.In, e.Run, cmp.Or(e.Find, "…"))
}

// switched returns the text to insert, which puts the edit behind its switch.
func (e edit) switched() overlay.Edit {
	x := overlay.Edit{Name: e.String(), In: e.In, Find: e.Find}
	if e.Use == "" {
		x.Before = fmt.Sprintf("if brokenGuard == %q { %s }; ", e.id(), e.Run)
	} else {
		x.Before, x.After = "unlessBroken(", fmt.Sprintf(", %s, %q)", e.Use, e.id())
	}
	return x
}

// editedFiles returns the files that the table changes or adds.
func editedFiles(t *testing.T, table []row) overlay.Files {
	var edits []overlay.Edit
	for _, r := range table {
		for _, e := range r.Edits {
			edits = append(edits, e.switched())
		}
	}
	files, err := overlay.Apply(root, edits, switchSource)
	if err != nil {
		t.Fatalf("update these edits in testdata, and run make test-guards:\n%v", err)
	}
	return files
}
