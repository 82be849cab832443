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

// resolvePaths expands ~ in each path, and makes those of the settings file relative to it.
func (s Sources) resolvePaths(vs Values) (faults []error) {
	base := s.directory()
	for i := range vs {
		v := &vs[i]
		if v.Traits&Path == 0 || v.Text == "" {
			continue
		}
		place, err := v.expanded(base)
		before := s.Started.Of(v.Name)
		switch {
		case v.Name == "data" && before != nil && before.written == v.written:
			v.Text = before.Text
		case v.Name == "data" && v.Origin == FromDefault:
			// The default is not written in the file, whose directory is often read-only.
			if beside := filepath.Join(base, v.Text); !hasData(v.Text) && hasData(beside) {
				v.Text = beside
			}
		case v.Name == "data" && hasData(v.written) && !sameFile(place, v.written):
			// v0.2.0 took the path as it is written. Such a node must not start with other data, or with none.
			faults = append(faults, v.fault(fmt.Errorf("this means %q, but %q has a node's data; write the full path",
				place, absolute(v.written))))
		case err != nil:
			faults = append(faults, v.fault(err))
		default:
			v.Text = place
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

func (v *Value) expanded(base string) (string, error) {
	place, err := input.Path(v.written)
	if v.inFile && base != "" && place != "" && !filepath.IsAbs(place) {
		place = filepath.Join(base, place)
	}
	return place, err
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
