package overlay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const source = `package p

func (t *T) f() { g(a && b) }

func (u U) f() { g(a) }
`

func apply(t *testing.T, edits ...Edit) (Files, error) {
	root := t.TempDir()
	testkit.Must(t, os.MkdirAll(filepath.Join(root, "internal/p"), 0o755))
	testkit.Must(t, os.WriteFile(filepath.Join(root, "internal/p/p.go"), []byte(source), 0o644))
	return Apply(root, edits, "")
}

func TestEditsNest(t *testing.T) {
	files, err := apply(t,
		Edit{In: "p T.f", Find: "a", Before: "<1 ", After: " 1>"},
		Edit{In: "p T.f", Find: "a && b", Before: "<2 ", After: " 2>"},
		Edit{In: "p T.f", Find: "b", Before: "<3 ", After: " 3>"},
		Edit{In: "p T.f", Find: "&& «b»)", Before: "<4 ", After: " 4>"},
		Edit{In: "p T.f", Find: "g(a && b)", Before: "<5 ", After: " 5>"},
		Edit{In: "p T.f", Find: "g", Before: "6; "},
		Edit{In: "p T.f", Before: "7;"},
	)
	testkit.Must(t, err)
	want := strings.Replace(source, " g(a && b)", "7; 6; <5 g(<2 <1 a 1> && <3 <4 b 4> 3> 2>) 5>", 1)
	if got := files[filepath.FromSlash("internal/p/p.go")]; got != want {
		t.Errorf("the edited file is\n%s\nwant\n%s", got, want)
	}
}

func TestEditMustFitExactlyOnePlace(t *testing.T) {
	for _, e := range []Edit{
		{In: "p U.f", Find: "b"},
		{In: "p T.f", Find: "&"},
		{In: "p f", Find: "a"},
		{In: "p gone"},
		{In: "gone f"},
	} {
		e.Name = "the bug"
		if _, err := apply(t, e); err == nil || !strings.Contains(err.Error(), e.Name) {
			t.Errorf("`%s` in %s: got %v, want an error that names the edit", e.Find, e.In, err)
		}
	}
}
