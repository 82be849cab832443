package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// valueReader passes a value through one source, and returns the number of things, bytes or milliseconds that it means.
type valueReader struct {
	read func(kind, text string) (string, error)
	// place is how an error names the source.
	place string
	// decimalZero is set if the source has always read 010000 as 10000.
	decimalZero bool
}

func (d *desk) valueReaders(t *testing.T) map[string]valueReader {
	t.Helper()
	setting := map[string]string{"number": "metrics-queues", "size": "retain-log", "time": "tx-timeout"}
	settings := func(place string, sources func(name, text string) config.Sources) valueReader {
		return valueReader{func(kind, text string) (string, error) {
			values, err := sources(setting[kind], text).Load()
			s, err2 := values.Parse()
			return fmt.Sprint(map[string]any{
				"number": s.MetricsQueues, "size": s.RetainLog, "time": s.TxTimeout.Milliseconds(),
			}[kind]), cmp.Or(err, err2)
		}, place, true}
	}
	policy := map[string]string{"number": "max-messages", "size": "max-bytes", "time": "default-ttl"}
	policies := func(place string, set func(name, text string) (string, error)) valueReader {
		return valueReader{func(kind, text string) (string, error) {
			if _, err := set(policy[kind], text); err != nil {
				return "", err
			}
			defer d.must(t, "policy rm p -c ~/node.yaml")
			return strings.Fields(d.must(t, "policy test p -c ~/node.yaml"))[4], nil
		}, place, false}
	}
	return map[string]valueReader{
		"settings file": settings("s.yaml:2", func(name, text string) config.Sources {
			return config.Sources{File: d.write(t, "s.yaml", "\n"+name+": "+text)}
		}),
		"variable": settings("$ONCEMQ_", func(name, text string) config.Sources {
			return config.Sources{Env: func(key string) (string, bool) { return text, key == config.EnvName(name) }}
		}),
		"--set": settings("--set", func(name, text string) config.Sources {
			return config.Sources{Set: []string{name + " =" + text}}
		}),
		"flag of serve": settings("--", func(name, text string) config.Sources {
			return config.Sources{Flags: map[string]string{name: text}}
		}),
		"definitions": policies("d.yaml: line 3", func(name, text string) (string, error) {
			return d.try(t.Context(), "def apply -c ~/node.yaml "+d.write(t, "d.yaml", "policies:\n p:\n  "+name+": "+text))
		}),
		"policy set": policies("bad setting", func(name, text string) (string, error) {
			return d.try(t.Context(), "policy set p -c ~/node.yaml", name+"="+text)
		}),
		"other flags": {readBenchFlag, "--", false},
	}
}

func readBenchFlag(kind, text string) (string, error) {
	flag := map[string]string{"number": "connections", "size": "size", "time": "duration"}[kind]
	c, _, err := rootCommand(io.Discard).Find([]string{"bench", "send"})
	if err == nil {
		err = c.ParseFlags([]string{"--" + flag, text})
	}
	if took, notTime := time.ParseDuration(flagOf(c, flag)); notTime == nil {
		return fmt.Sprint(took.Milliseconds()), err
	}
	return flagOf(c, flag), err
}

func TestEveryValueIsReadTheSameWay(t *testing.T) {
	testkit.Slow(t)
	for name, r := range newDesk(t).valueReaders(t) {
		for _, tc := range []struct{ kind, text, want, remedy string }{
			{"number", "10000", "10000", ""},
			{"number", `"10000"`, "10000", ""},
			{"number", " 10000\u00a0 ", "10000", ""},
			{"number", "10_000", "10000", ""},
			{"size", "10MiB", "10485760", ""},
			{"size", "'1.5 KiB'", "1536", ""},
			{"time", "5s", "5000", ""},
			{"time", ` "1d 2h" `, "93600000", ""},
			{"number", "10.000", "", "write 10000 or 10"},
			{"number", "10,000", "", "such as 10000"},
			{"number", "010000", "", "write 10000 without"},
			{"number", "many", "", "write digits only"},
			{"size", "10MB", "", "write 10MiB"},
			{"time", "soon", "", "the unit ms, s, m, h or d"},
		} {
			if tc.text == "010000" && r.decimalZero {
				tc.want = "10000"
			}
			got, err := r.read(tc.kind, tc.text)
			t.Run(name+"/"+tc.text, func(t *testing.T) {
				if tc.want == "" {
					wantRefusal(t, err, r.place, tc.text, tc.remedy)
				} else if err != nil || got != tc.want {
					t.Errorf("%s, %v; want %s", got, err, tc.want)
				}
			})
		}
	}
}

func TestMistakesAreExplained(t *testing.T) {
	d := newDesk(t)
	for text, want := range map[string]string{
		`{"value":"a"}`:                      `{"value":{"is":"text"}}`,
		`{"text":"a"}`:                       "the keys are queue,",
		`[{"value":{"is":"a"}}]`:             "not a JSON object",
		`null`:                               "not a JSON object",
		`{"data":["a b c"]}`:                 "must be base64",
		`{"value":{"is":{"a":1,"b":2}}}`:     `{"a":1,"b":2}; allowed`,
		`{"value":{"is":{"int":"10.000"}}}`:  "write 10000 or 10",
		`{"value":{"is":{"byte":-129}}}`:     "from -128 to 127",
		`{"value":{"is":{"double":"n/a"}}}`:  "not a valid double",
		`{"value":{"is":"\udc00"}}`:          "half a character",
		`{"application-properties":{"a":1}}`: "a list of pairs",
	} {
		_, err := d.importAndExport(t.Context(), d.write(t, "i.jsonl", "\n"+text))
		wantRefusal(t, err, "i.jsonl: line 2", want)
	}
	for line, want := range map[string]string{
		"policy set queue://a max-messages=1": `write "a"`,
		"grant set shop topic://a.#=send":     `write "a.#"`,
		"policy set a max-ttl=400d":           "at most 366d",
		"policy set a max-ttl=1.5":            "milliseconds",
		"policy set a max-message=1":          `did you mean "max-messages"?`,
		"queue create K\xf6ln":                "argument 1 of oncemq queue create: not UTF-8",
		"msg send a b --id K\xf6ln":           "not UTF-8",
		"msg send a b --ttl 5":                "the unit is missing",
		"queue ls --limit 1e30":               "too large",
	} {
		_, err := d.try(t.Context(), line+" -c ~/node.yaml")
		wantRefusal(t, err, "status 2", want)
	}
}

func TestPathsOfContextsAndVariables(t *testing.T) {
	d := newDesk(t)
	d.write(t, ".config/oncemq/own.token", d.token)
	for _, token := range []string{"own.token", "~/mq/admin.token"} {
		d.write(t, ".config/oncemq/contexts.yaml", "contexts: {c: {admin: ' "+d.admin+"', admin-token-file: "+token+"}}")
		d.must(t, "user ls --context c")
	}
	d.write(t, ".config/oncemq/contexts.yaml", "contexts: {c: {admin: '"+d.admin+"', admin-tokenfile: own.token}}")
	_, err := d.try(t.Context(), "user ls --context c")
	wantRefusal(t, err, `did you mean "admin-token-file"?`)
	t.Setenv("ONCEMQ_ADMIN", `"`+d.admin+`"`+"\r")
	t.Setenv("ONCEMQ_ADMIN_TOKEN_FILE", "~/mq/admin.token ")
	d.must(t, "user ls")
}

func TestSecondPruneChangesNothing(t *testing.T) {
	d := newDesk(t)
	const node = " -c ~/node.yaml"
	d.must(t, "user add root --role admin --password-file ~/shop.password"+node)
	for _, queue := range []string{"failed", "stray"} {
		d.must(t, "queue create "+queue+node)
		d.must(t, "msg send "+queue+" x"+node)
	}
	d.must(t, "check probe"+node)
	apply := "def apply --prune --force --yes" + node + " " + d.write(t, "d.yaml", `
queues: [orders, "010"]
topics: [prices]
policies: {"#": {}, orders: {dead-letter-address: failed, max-ttl: 1h, redelivery-multiplier: 1.50, exclusive: no}}
roles: {empty: , web: {grants: {a.#: [view, send, send]}}}
users: {new: {roles: [web, admin], limits: {message-bytes: 1MiB, send-rate: 10/s}}}`)
	wantText(t, "the first run", d.must(t, apply), "remove queue stray", "remove user shop")
	wantText(t, "the second run", d.must(t, apply), "nothing to change")
	wantText(t, "the reasons", d.must(t, apply+" -o json"), "last administrator", "dead-letter-address of policy")
	exported := d.must(t, "def export"+node)
	wantText(t, "what is left", exported, "root:", "- failed", "- "+probeQueue)
	d.write(t, "d.yaml", exported)
	wantText(t, "the export", d.must(t, apply), "nothing to change")
}

func TestConditionsTakeSizesAndTimes(t *testing.T) {
	t.Parallel()
	o := operator{t, startNode(t, t.TempDir()).admin}
	o.run(exitOK, "queue create q")
	o.run(exitOK, "msg send q "+strings.Repeat("x", 2000))
	for condition, want := range map[string]string{
		"bytes > 1KiB": "q\n", "bytes>4KiB": "", "oldest_s<1h": "q\n", "oldest_s>1h": "", "depth>0.5": "q\n",
	} {
		if got, _ := execute(t, exitOK, "queue", "ls", "-o", "name", "--admin", o.admin, "--where", condition); got != want {
			t.Errorf("%s: %q; want %q", condition, got, want)
		}
	}
	_, errs := execute(t, exitFailed, "queue", "ls", "--admin", o.admin, "--where", "depth>10.000")
	wantText(t, "an ambiguous number", errs, "write 10000 or 10")
}
