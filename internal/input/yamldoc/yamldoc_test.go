package yamldoc

import (
	"fmt"
	"strings"
	"testing"
)

type sample struct {
	Names  []string
	Limits map[string]struct {
		Count uint8  `json:"count,omitempty"`
		Size  uint64 `yaml:"max-bytes"`
		On    bool
	}
	Any map[string]any
}

func decode(text string) (s sample, err error) {
	doc, err := Parse([]byte(text))
	if err == nil {
		err = doc.Decode(&s)
	}
	return s, err
}

func TestDecode(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   "{[] map[] map[]}",
		"---\nnames: [010, 1.50, no]\n---\n": "{[010 1.50 no] map[] map[]}",
		"names:\n- a\u00a0\n-\n- ' b'":       "{[a  b] map[] map[]}",
		"names:\n\u00a0\u00a0-\u00a0a - a\nany:\u00a0{a: 'x:\u00a0y'}": "{[a - a] map[] map[a:x:\u00a0y]}",
		"any: {a: 10.000, null: x, c: }":                               "{[] map[] map[a:10.000 c:<nil> null:x]}",
		"{\n\t\"names\": [\"a\"]\n}":                                   "{[a] map[] map[]}",
		"limits:\n  a: &a {count: '1', max-bytes: 1KiB, on: yes}\n  b: {<<: *a, count: 2}\n  c:": "" +
			"{[] map[a:{1 1024 true} b:{2 1024 true} c:{0 0 false}] map[]}",
	} {
		if got, err := decode(text); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%q: %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestFaultsNameLineAndRemedy(t *testing.T) {
	bomb := "any:\n  a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n"
	for i := 1; i < 12; i++ {
		bomb += fmt.Sprintf("  a%d: &a%[1]d [%s]\n", i, strings.Repeat(fmt.Sprintf("*a%d,", i-1), 10))
	}
	for text, wantText := range map[string]string{
		"names:\n- name: a":             "line 2: names is a list of names",
		"\nnames: a":                    "line 2: names is a list of names",
		"names:\n- a\n  - b\n":          "line 2: a list item below it is indented further",
		"```yaml\nnames: []":            "line 1: ``` is not YAML",
		"names: [null]":                 "line 1: null means no value",
		"\nnams: []":                    `line 2: there is no key "nams" here; did you mean "names"?`,
		"colour: red":                   "the keys are names, limits, any",
		"- a":                           "line 1: the file takes lines of NAME: VALUE",
		"limits: [a]":                   "line 1: limits takes indented lines",
		"limits:\n  a:\n    count: 256": `line 3: count "256": too large; write at most 255`,
		"limits: {a: {count: [1]}}":     "count takes a single value, not a list",
		"any:\n  a: 1\n  a: 2":          `line 3: "a" is already defined on line 2`,
		"any:\n  *.eu: 1":               `line 2: an unquoted * begins a YAML alias; put the pattern in quotes: "*.eu"`,
		"any:\n\ta: 1":                  "line 2: it is indented with a tab",
		"\nany: *a":                     "line 2: not valid YAML",
		"\nnames: [\x1b]":               "line 2: it has the control character",
		"\nnames: [“a”]":                "line 2: \"“a”\" has typographic quotes",
		"any: {<<: 1}":                  "<< merges only",
		"any: {[a]: 1}":                 "a key must be a name",
		"any: {}\n---\nnames: []":       "line 2: a second YAML document",
		"any: &a {b: *a}":               "aliases repeat",
		bomb:                            "aliases repeat",
		"names: [" + strings.Repeat("a,", MaxItems) + "]": "limit of 500000",
	} {
		if _, err := decode(text); err == nil || !strings.Contains(err.Error(), wantText) {
			t.Errorf("%.60q: %v; want %s", text, err, wantText)
		}
	}
}
