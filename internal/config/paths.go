package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/oncemq/oncemq/internal/input"
)

// dataMarkers are entries of a data directory, of which a node that has started, joined or been restored has at least
// one. A directory that merely has the configured name is not taken for a node's.
var dataMarkers = []string{
	"STAMP", "STAMP.damaged", "VOTERS", "MEMBERS", "RESTORE", "JOINING", "FOUNDING", "pki/node.key",
}

// places holds the two possible interpretations of a path.
type places struct {
	// meant has ~ expanded, and is relative to the settings file if it comes from there.
	meant string
	// literal is the path as written, relative to the working directory. Releases up to feature level 2 used it.
	literal string
}

// resolvePaths replaces each path with the place to use. That is places.meant, unless a node that an earlier
// release started has its files at places.literal.
func (s Sources) resolvePaths(vs Values) (faults []error) {
	base := s.directory()
	literalData := false
	for i := range vs { // data comes first
		v := &vs[i]
		if v.Traits&Path == 0 || v.Text == "" {
			continue
		}
		p, err := v.places(base)
		before := s.Started.Of(v.Name)
		switch {
		case before != nil && before.written == v.written && (v.Name == "data" || v.Name == "audit-log"):
			v.Text = before.Text // a rotated audit log exists in neither place
		case v.Name == "data" && v.Origin == FromDefault:
			// The default is not written in the file, whose directory is often read-only.
			if beside := filepath.Join(base, v.Text); !hasData(v.Text) && hasData(beside) {
				v.Text = beside
			}
		case err == nil && (p.meant == p.literal || sameFile(p.meant, p.literal)):
			v.Text = p.meant
		case v.Name == "data" && hasData(p.literal):
			v.keepLiteral(p, hasData(p.meant))
			literalData = true
		case v.Name != "data" && p.preferLiteral(literalData):
			v.keepLiteral(p, false)
		case err != nil:
			faults = append(faults, v.fault(err))
		default:
			v.Text = p.meant
		}
	}
	return faults
}

// directory returns the absolute directory of the settings file. It is empty if relative paths need no change: there
// is no file, it is a pipe or standard input, or it is in the working directory.
func (s Sources) directory() string {
	file, _ := input.Path(s.File) // reading the file has reported the error
	info, err := os.Stat(file)
	dir, _ := filepath.Split(file)
	if err != nil || !info.Mode().IsRegular() || sameFile(dir+".", ".") ||
		slices.Contains([]string{"/dev/", "/dev/fd/", "/proc/self/fd/"}, dir) {
		return ""
	}
	// Links are resolved so that ".." means what it does in a shell that runs in the directory.
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}
	if wd, err := filepath.EvalSymlinks(absolute(".")); err == nil && !filepath.IsAbs(dir) {
		return filepath.Join(wd, dir)
	}
	return dir
}

func (v *Value) places(base string) (places, error) {
	meant, err := input.Expand(v.written)
	if v.inFile && base != "" && meant != "" && !filepath.IsAbs(meant) {
		meant = filepath.Join(base, meant)
	}
	return places{meant, v.written}, err
}

// preferLiteral reports whether more of the literal path exists than of the one meant. In a tie, a node's files stay
// with its data.
func (p places) preferLiteral(literalData bool) bool {
	exists := func(path string) int {
		if _, err := os.Lstat(path); err == nil {
			return 2
		}
		// A file that is yet to be created, such as the audit log. A path that had to be cleaned is not one.
		if _, err := os.Stat(filepath.Dir(path)); err == nil && path != "" && path == input.Clean(path) {
			return 1
		}
		return 0
	}
	literal, meant := exists(p.literal), exists(p.meant)
	return literal > meant || (literal == meant && literal > 0 && literalData)
}

func (v *Value) keepLiteral(p places, both bool) {
	v.Text = p.literal
	v.Warning = fmt.Sprintf("using %q, where earlier releases looked", absolute(p.literal))
	switch {
	case both:
		v.Warning += fmt.Sprintf(", although %q has a node's data too", p.meant)
	case p.meant != "":
		v.Warning += fmt.Sprintf(", instead of %q", p.meant)
	}
	v.Warning += "; write the full path, so that it does not depend on the working directory"
}

// Matches reports whether a running node's value is the same as this one. A node reports a relative path as written
// if it runs in the directory of its settings file.
func (v *Value) Matches(running string) bool {
	if v.Traits&Path != 0 && v.Text != "" {
		return running == v.Text || running == v.written || running == absolute(v.Text) || sameFile(running, v.Text)
	}
	return running == v.Text || running == v.written
}

func hasData(dir string) bool {
	return dir != "" && slices.ContainsFunc(dataMarkers, func(name string) bool {
		_, err := os.Lstat(dir + string(filepath.Separator) + name)
		return err == nil
	})
}

func sameFile(a, b string) bool {
	x, err := os.Stat(a)
	y, err2 := os.Stat(b)
	return err == nil && err2 == nil && os.SameFile(x, y)
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
