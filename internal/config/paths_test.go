package config

import (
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
	for name, tc := range map[string]struct {
		settings, files, setting, want string
		warns                          bool
	}{
		"new node":                  {"data: mq", "", "data", "etc/mq", false},
		"parent":                    {"data: ../mq2", "", "data", "mq2", false},
		"data beside the file":      {"data: mq", "etc/mq/STAMP", "data", "etc/mq", false},
		"data at the earlier place": {"data: mq", "cwd/mq/STAMP", "data", "cwd/mq", true},
		"damaged data there":        {"data: mq", "cwd/mq/VOTERS", "data", "cwd/mq", true},
		"data in both places":       {"data: mq", "cwd/mq/STAMP etc/mq/STAMP", "data", "cwd/mq", true},
		"unrelated directory":       {"data: mq", "cwd/mq/notes.txt", "data", "etc/mq", false},
		"home":                      {"data: ~/mq", "", "data", "home/mq", false},
		"home alone":                {"data: ~", "", "data", "home", false},
		"data under a literal ~":    {"data: ~/mq", "cwd/~/mq/STAMP", "data", "cwd/~/mq", true},
		"default":                   {"", "", "data", "cwd/oncemq-data", false},
		"default beside the file":   {"", "etc/oncemq-data/STAMP", "data", "etc/oncemq-data", false},
		"file":                      {"tls-key: k", "etc/k cwd/k", "tls-key", "etc/k", false},
		"file at the earlier place": {"tls-key: k", "cwd/k", "tls-key", "cwd/k", true},
		"new log":                   {"audit-log: a", "", "audit-log", "etc/a", false},
		"new log in an earlier directory": {
			"audit-log: logs/a", "cwd/logs/a.1", "audit-log", "cwd/logs/a", true,
		},
		"new log with earlier data": {"data: mq\naudit-log: a", "cwd/mq/STAMP", "audit-log", "cwd/a", true},
	} {
		t.Run(name, func(t *testing.T) {
			root := tree(t, tc.settings, tc.files)
			vs, err := Sources{File: "../etc/node.yaml"}.Load()
			v := vs.Of(tc.setting)
			if err != nil || absolute(v.Text) != filepath.Join(root, tc.want) || (v.Warning != "") != tc.warns {
				t.Errorf("%s, warning %q, %v; want %s", v.Text, v.Warning, err, tc.want)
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

func TestReloadKeepsARotatedAuditLogInPlace(t *testing.T) {
	tree(t, "audit-log: a", "cwd/a")
	s := Sources{File: "../etc/node.yaml"}
	var err error
	if s.Started, err = s.Load(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename("a", "a.1"); err != nil {
		t.Fatal(err)
	}
	if vs, err := s.Load(); err != nil || vs.Of("audit-log").Text != "a" {
		t.Error(vs.Of("audit-log").Text, err)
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
