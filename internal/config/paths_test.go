package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// tree creates empty files under a new directory, whose subdirectory cwd becomes the working directory.
func tree(t *testing.T, settings, files string) (root string) {
	t.Helper()
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(strings.Fields(files), "cwd/.keep", "etc/node.yaml") {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(filepath.Join(root, "cwd"))
	t.Setenv("HOME", filepath.Join(root, "home"))
	return root
}

func TestPathsAreRelativeToTheSettingsFile(t *testing.T) {
	for name, tc := range map[string]struct{ settings, files, setting, want string }{
		"new node":                {"data: mq", "", "data", "etc/mq"},
		"parent":                  {"data: ../mq2", "mq2/STAMP", "data", "mq2"},
		"data beside the file":    {"data: mq", "etc/mq/STAMP", "data", "etc/mq"},
		"unrelated directory":     {"data: mq", "cwd/mq/notes.txt", "data", "etc/mq"},
		"home":                    {"data: ~/mq", "", "data", "home/mq"},
		"home alone":              {"data: ~", "", "data", "home"},
		"default":                 {"", "", "data", "cwd/oncemq-data"},
		"default beside the file": {"", "etc/oncemq-data/STAMP", "data", "etc/oncemq-data"},
		"file":                    {"tls-key: k", "cwd/k", "tls-key", "etc/k"},
		"new log":                 {"audit-log: a", "", "audit-log", "etc/a"},
	} {
		t.Run(name, func(t *testing.T) {
			root := tree(t, tc.settings, tc.files)
			vs, err := Sources{File: "../etc/node.yaml"}.Load()
			if v := vs.Of(tc.setting); err != nil || absolute(v.Text) != filepath.Join(root, tc.want) {
				t.Errorf("%s, %v; want %s", v.Text, err, tc.want)
			}
		})
	}
}

func TestDataUnderTheWorkingDirectoryIsRefused(t *testing.T) {
	for name, tc := range map[string]struct{ settings, files, named string }{
		"only there":        {"data: mq", "cwd/mq/STAMP", "cwd/mq"},
		"damaged":           {"data: mq", "cwd/mq/VOTERS", "cwd/mq"},
		"in both places":    {"data: mq", "cwd/mq/STAMP etc/mq/STAMP", "cwd/mq"},
		"under a literal ~": {"data: ~/mq", "cwd/~/mq/STAMP", "cwd/~/mq"},
	} {
		t.Run(name, func(t *testing.T) {
			root := tree(t, tc.settings, tc.files)
			_, err := Sources{File: "../etc/node.yaml"}.Load()
			if !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), filepath.Join(root, tc.named)) {
				t.Errorf("got %v, want a refusal that names %s", err, tc.named)
			}
		})
	}
}

func TestPathsOfFlagsAreRelativeToTheWorkingDirectory(t *testing.T) {
	tree(t, "data: other", "")
	vs, err := Sources{File: "../etc/node.yaml", Flags: map[string]string{"data": "mq"}}.Load()
	if err != nil || vs.Of("data").Text != "mq" {
		t.Error(vs.Of("data").Text, err)
	}
}

func TestLeadingZeroOfASettingStaysDecimal(t *testing.T) {
	vs, err := load(t, "metrics-queues: 0100\nname: 010", Sources{})
	if err != nil {
		t.Fatal(err)
	}
	if s, _ := vs.Parse(); s.MetricsQueues != 100 || s.Name != "010" || len(vs.Warnings()) != 1 {
		t.Errorf("%d queues, name %s, warnings %q", s.MetricsQueues, s.Name, vs.Warnings())
	}
}
