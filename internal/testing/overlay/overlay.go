// Package overlay edits the product for the go command's flag -overlay, which leaves the source files unchanged. The
// mutants and the test of SECURITY.md use it to compile deliberate bugs into one build, each behind a switch.
package overlay

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Edit inserts text around one place in a function. It removes nothing, so that one edit can lie within another.
//
// If Find needs its surroundings to be unique, « and » mark the place within it, as in "if «ok» {".
type Edit struct {
	Name   string // identifies the edit in errors
	In     string // a package below internal, a space, and a function or Type.method
	Find   string // text that occurs once in that function, or "" for its start
	Before string // inserted before Find
	After  string // inserted after Find
}

// Files maps the path of a source file, relative to the repository's root, to the text that takes its place.
type Files map[string]string

// Apply returns the files that the edits change in the repository at root. Each edited package also gets a new file,
// which has the imports and declarations in support. The error names every edit that does not fit exactly one place.
func Apply(root string, edits []Edit, support string) (Files, error) {
	packages := map[string][]*sourceFile{}
	var misfits []error
	for _, e := range edits {
		name, function, _ := strings.Cut(e.In, " ")
		if packages[name] == nil {
			files, err := parsePackage(root, filepath.Join("internal", name))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", e.Name, err)
			}
			packages[name] = files
		}
		places := 0
		for _, f := range packages[name] {
			places += f.apply(e, function)
		}
		if places != 1 {
			misfits = append(misfits, fmt.Errorf("%s: `%s` fits %d places in %s, want 1", e.Name, e.Find, places, e.In))
		}
	}
	edited := Files{}
	for _, files := range packages {
		for _, f := range files {
			if len(f.insertions) > 0 {
				edited[f.path] = f.edited()
				added := filepath.Join(filepath.Dir(f.path), "overlay_support.go")
				edited[added] = fmt.Sprintf("package %s\n\n%s", f.syntax.Name, support)
			}
		}
	}
	return edited, errors.Join(misfits...)
}

// Write stores the files in dir, and returns the absolute path to give to -overlay. Several processes may write the
// same files at once.
func (files Files) Write(root, dir string) (string, error) {
	root, rootErr := filepath.Abs(root)
	dir, dirErr := filepath.Abs(dir)
	if err := errors.Join(rootErr, dirErr, os.MkdirAll(dir, 0o755)); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for path, text := range files {
		stored := filepath.Join(dir, strings.ReplaceAll(filepath.ToSlash(path), "/", "-")+".edited")
		if err := writeAtomically(stored, []byte(text)); err != nil {
			return "", err
		}
		replace[filepath.Join(root, path)] = stored
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, writeAtomically(path, index)
}

func writeAtomically(path string, data []byte) error {
	temporary := fmt.Sprintf("%s.%d", path, os.Getpid())
	if err := os.WriteFile(temporary, data, 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}

// sourceFile is a file of the product, with the text that is to be inserted.
type sourceFile struct {
	path, text string
	syntax     *ast.File
	insertions []insertion
}

// insertion is one side of an edit. At one offset, they are ordered by their side, and then so that edits nest.
type insertion struct {
	offset int
	side   side
	length int // of the place; negated on the opening side, where the longest comes first
	serial int // orders the edits of one place; negated on the closing side
	text   string
}

type side int

const (
	closing side = iota
	standalone
	opening
)

func parsePackage(root, dir string) (files []*sourceFile, err error) {
	entries, err := os.ReadDir(filepath.Join(root, dir))
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			return nil, err
		}
		syntax, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, &sourceFile{path: path, text: string(text), syntax: syntax})
	}
	return files, nil
}

// apply adds an edit to the named function, and returns how many places in the file it fits.
func (f *sourceFile) apply(e Edit, function string) (places int) {
	lead, place, trail := splitFind(e.Find)
	find := lead + place + trail
	for _, declaration := range f.syntax.Decls {
		d, ok := declaration.(*ast.FuncDecl)
		if !ok || !f.hasName(d, function) {
			continue
		}
		start := f.offset(d.Body.Lbrace) + 1
		body := f.text[start:f.offset(d.Body.Rbrace)]
		if find == "" {
			body = "" // the empty text occurs once in it
		}
		places += strings.Count(body, find)
		if at := strings.Index(body, find); at >= 0 {
			f.insert(e, start+at+len(lead), len(place))
		}
	}
	return places
}

func splitFind(find string) (lead, place, trail string) {
	lead, rest, marked := strings.Cut(find, "«")
	if !marked {
		return "", find, ""
	}
	place, trail, _ = strings.Cut(rest, "»")
	return lead, place, trail
}

func (f *sourceFile) offset(p token.Pos) int { return int(p - f.syntax.FileStart) }

func (f *sourceFile) hasName(d *ast.FuncDecl, name string) bool {
	if d.Recv != nil {
		receiver := d.Recv.List[0].Type
		typeName := strings.TrimPrefix(f.text[f.offset(receiver.Pos()):f.offset(receiver.End())], "*")
		name = strings.TrimPrefix(name, typeName+".")
	}
	return d.Name.Name == name
}

func (f *sourceFile) insert(e Edit, at, length int) {
	serial := len(f.insertions)
	if e.After == "" {
		f.insertions = append(f.insertions, insertion{at, standalone, 0, serial, e.Before})
		return
	}
	f.insertions = append(f.insertions,
		insertion{at, opening, -length, serial, e.Before},
		insertion{at + length, closing, length, -serial, e.After})
}

func (f *sourceFile) edited() string {
	slices.SortFunc(f.insertions, func(a, b insertion) int {
		return cmp.Or(a.offset-b.offset, int(a.side-b.side), a.length-b.length, a.serial-b.serial)
	})
	text := f.text
	for _, x := range slices.Backward(f.insertions) {
		text = text[:x.offset] + x.text + text[x.offset:]
	}
	return text
}
