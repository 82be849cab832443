package config

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func load(t *testing.T, text string, s Sources) (Values, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	s.File = "f.yaml"
	if err := os.WriteFile(s.File, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	vs, err := s.Load()
	if err == nil {
		_, err = vs.Parse()
	}
	return vs, err
}

func TestLaterSourcesWin(t *testing.T) {
	const file = "\ufeffname: f\r\ndata: f\r\naudit-log: f\r\nbootstrap: f\r\n" +
		"log-level: [warn, raft=debug]\r\nsafety: on\r\n"
	vs, err := load(t, file, Sources{
		Env: func(name string) (string, bool) {
			return "e", name == "ONCEMQ_DATA" || name == "ONCEMQ_AUDIT_LOG" || name == "ONCEMQ_NAME"
		},
		Set: []string{"audit-log=s", "name=s"}, Flags: map[string]string{"name": "g", "join-token-file": "j"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"bootstrap": "f f.yaml:4", "data": "e $ONCEMQ_DATA", "audit-log": "s --set", "name": "g --name",
		"dev": "false default", "log-level": "warn,raft=debug f.yaml:5",
	} {
		if v := vs.Of(name); v.Text+" "+v.Origin != want {
			t.Errorf("%s is %s from %s; want %s", name, v.Text, v.Origin, want)
		}
	}
}

func TestFileErrorsNameTheLineAndTheMistake(t *testing.T) {
	for text, want := range map[string]string{
		"lisen: x":                `f.yaml:1: there is no setting "lisen"; did you mean "listen"?`,
		"Log_Level: x":            `did you mean "log-level"?`,
		"colour: red":             "lists them",
		"\nlisten: 0.0.0.0:1":     `f.yaml:2: listen "0.0.0.0:1"`,
		"dev: perhaps":            "true or false",
		"scrub-every: 5":          "the unit is missing",
		"tls:\n  cert: x":         "don't nest",
		"name: a\nname: b":        "already defined",
		"name: a\n---\ndev: true": "second YAML document",
		"name=a":                  "NAME: VALUE",
		"log-level: rft=info":     "raft",
		"admin-tls: 0.0.0.0:1":    "tls-cert",
		"bootstrap: a":            "join-token-file",
	} {
		if _, err := load(t, text, Sources{}); !errors.Is(err, ErrUsage) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %s", text, err, want)
		}
	}
	if _, err := load(t, "# nothing\n", Sources{}); err != nil {
		t.Error(err)
	}
}
