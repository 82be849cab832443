package definitions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func TestFaultsOfFiles(t *testing.T) {
	for text, want := range map[string]string{
		"queus: [a]":                            `line 1: there is no key "queus" here; did you mean "queues"?`,
		"users: {a: {password: x}}":             `no key "password"`,
		"queues: [a]\ntopics: [a]":              "twice",
		"queues: [$a]":                          "reserved for the broker",
		"policies: {a*: {}}":                    "whole words",
		"policies: {a: {max-ttl: soon}}":        "whole number",
		"roles: {admin: {}}":                    "built-in",
		"roles: {r: {grants: {a: [read]}}}":     `no permission "read"`,
		"users: {a: {roles: [r]}}":              `no role "r"`,
		"users: {a: {limits: {links: -1}}}":     "line 1",
		"users: {ANONYMOUS: {roles: [client]}}": "reserved for unauthenticated clients",
	} {
		if _, err := Parse([]byte(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v; want %s", text, err, want)
		}
	}
}

func TestSpellingIsNoDifference(t *testing.T) {
	a, err := Parse([]byte("users:\n  u: {roles: [monitor, client], grants: {a: [view, send]}}\n  v:\n" +
		"policies: {a: {redelivery-multiplier: 1.50}}"))
	b, err2 := Parse([]byte(`{"users": {"u": {"roles": ["client", "monitor"], "grants": {"a": ["send", "view"]}}}, ` +
		`"policies": {"a": {"redelivery-multiplier": 1.5}}}`))
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	for prune, want := range map[bool]int{false: 0, true: 1} {
		if changes, _, _ := Diff(a, b, prune); len(changes) != want {
			t.Errorf("prune %v: %+v", prune, changes)
		}
	}
}

func TestHashPatternNeedsQuotes(t *testing.T) {
	for _, line := range []string{
		"  #:", "  #.eu:  ", "  #: {max-messages: 1}", "  #: # all", "  # :", "\u00a0\u00a0#:",
		"  b: {#: [send]}", "  #: send, view",
	} {
		_, err := Parse([]byte("policies:\n  a: {}\n" + line + "\n"))
		if !strings.Contains(fmt.Sprint(err), "line 3: an unquoted #") {
			t.Errorf("%q: %v", line, err)
		}
	}
	for _, line := range []string{
		`  "#": {}`, "  '#.eu':", "  orders.#:", "  b.#.c: {}", "  # #:", "#orders:", "#: a note", "  b: {} # see #:",
		"  b: {last-value-key: ' #: ['}",
	} {
		if _, err := Parse([]byte("policies:\n  a: {}\n" + line + "\n")); err != nil {
			t.Errorf("%q: %v", line, err)
		}
	}
}

func TestPrefixesAreRefused(t *testing.T) {
	for _, text := range []string{
		"queues:\n- queue://a", "policies:\n  queue://a: {}", "users: {u: {grants: {\n  /topic/a: [send]}}}",
	} {
		_, err := Parse([]byte(text))
		if message := fmt.Sprint(err); !strings.Contains(message, "line 2") || !strings.Contains(message, `write "a"`) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// plan returns the changes and the kept names of a prune. Users whose names begin with cert have no password.
func plan(t *testing.T, cluster, file string) string {
	t.Helper()
	have, err := Parse([]byte(cluster))
	want, err2 := Parse([]byte(file))
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	have.found, have.hasSecret = map[string]adminapi.Queue{}, map[string]bool{}
	for _, name := range have.Queues {
		have.found[name] = adminapi.Queue{Name: name, Kind: adminapi.KindQueue}
	}
	for name := range have.Users {
		have.hasSecret[name] = !strings.HasPrefix(name, "cert")
	}
	changes, kept, err := Diff(have, want, true)
	if err != nil {
		t.Fatal(err)
	}
	var words []string
	for _, c := range changes {
		if c.Kind != "policy" {
			words = append(words, c.Action+" "+c.Name)
		}
	}
	for _, k := range kept {
		words = append(words, "keep "+k.Name)
	}
	return strings.Join(words, ", ")
}

func TestPruneSpares(t *testing.T) {
	const (
		root   = "users: {root: {roles: [admin]}, web: {roles: [client]}}"
		custom = "roles: {ops: {grants: {$cluster: [manage]}}, x: {}}\nusers: {root: {roles: [ops]}}"
	)
	for name, tc := range map[string]struct{ cluster, file, want string }{
		"targets of policies": {
			"queues: [failed, late, oncemq.probe, stray]",
			"policies: {a: {dead-letter-address: failed, expiry-address: late}}",
			"remove stray, keep failed, keep late, keep oncemq.probe",
		},
		"no target of a policy that goes": {
			"queues: [failed]\npolicies: {a: {dead-letter-address: failed}}", "", "remove failed",
		},
		"auto-create": {
			"queues: [jobs.1, jobs.fixed, other]",
			"policies: {jobs.#: {auto-create: true}, jobs.fixed: {auto-create: false}}",
			"remove jobs.fixed, remove other, keep jobs.1",
		},
		"the last administrator": {root, "", "remove web, keep root"},
		"from demotion":          {root, "users: {root: {roles: [monitor]}}", "remove web, keep root"},
		"until a new one can log in": {
			root, "users: {new: {roles: [admin]}}", "add new, remove web, keep root",
		},
		"also on the second run": {
			"users: {root: {roles: [admin]}, cert: {roles: [admin]}}", "users: {cert: {roles: [admin]}}", "keep root",
		},
		"one who has only a certificate": {"users: {cert: {roles: [admin]}}", "", "keep cert"},
		"only one, and removes the others last": {
			"users: {a: {roles: [admin]}, b: {roles: [admin]}, c: {}}", "", "remove c, remove b, keep a",
		},
		"nobody if another stays": {
			"users: {a: {roles: [admin]}, b: {roles: [admin]}}", "users: {b: {roles: [admin]}}", "remove a",
		},
		"nobody if a user with a password is promoted": {
			root, "users: {web: {roles: [admin]}}", "update web, remove root",
		},
		"the administrator's role": {custom, "", "remove x, keep root, keep ops"},
		"the role from demotion":   {custom, "roles: {ops: {}}", "remove x, keep root, keep ops"},
	} {
		if got := plan(t, tc.cluster, tc.file); got != tc.want {
			t.Errorf("%s: %s; want %s", name, got, tc.want)
		}
	}
}
