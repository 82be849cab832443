package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/migrate"
	"github.com/oncemq/oncemq/internal/testing/statetest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// realBrokers is the line of clients.txt that has the old brokers.
const realBrokers = "differential-1"

var (
	configurations = flag.Int("configurations", 0, "how many to generate (0 leaves it to the form of the tests)")
	firstSeed      = flag.Uint64("seed", 1, "the seed of the first configuration")
)

// needsOldBroker skips a test in the fast form, unless -configurations asks for it.
func needsOldBroker(t *testing.T) {
	t.Helper()
	if *configurations == 0 {
		testkit.LongOnly(t)
	}
}

func seeds() (all []uint64) {
	for i := range cmp.Or(*configurations, testkit.ByNight(100, 2000)) {
		all = append(all, *firstSeed+uint64(i))
	}
	return all
}

type dice struct{ *rand.Rand }

func newDice(seed uint64) dice { return dice{rand.New(rand.NewPCG(seed, 0))} }

func (d dice) pick(options ...string) string { return options[d.IntN(len(options))] }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

// name returns one to three of the words with a delimiter between them.
func (d dice) name(delimiter string, words ...string) string {
	picked := make([]string, 1+d.IntN(3))
	for i := range picked {
		picked[i] = d.pick(words...)
	}
	return strings.Join(picked, delimiter)
}

// some returns a list of some of the options, which may be empty.
func (d dice) some(options ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(options), func(string) bool { return d.oneIn(2) }), ",")
}

// allNames returns every name of up to three of the words, and some longer ones.
func allNames(d dice, delimiter string, words ...string) []string {
	all := slices.Clone(words)
	for _, first := range words {
		for _, second := range words {
			all = append(all, first+delimiter+second)
			for _, third := range words {
				all = append(all, first+delimiter+second+delimiter+third)
			}
			all = append(all, first+delimiter+second+delimiter+d.pick(words...)+delimiter+d.name(delimiter, words...))
		}
	}
	return all
}

// files serves contents by name.
func files(contents map[string]string) migrate.Source {
	return migrate.Source{
		Read: func(_ context.Context, name string) ([]byte, error) {
			if text, ok := contents[name]; ok {
				return []byte(text), nil
			}
			return nil, fs.ErrNotExist
		},
		Property: func(string) (string, bool) { return "", false },
	}
}

// apply gives the policies, roles and users to a new cluster, in the form in which the admin API gets them.
func apply(t *testing.T, written *definitions.File) *state.Machine {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	text, err := json.Marshal(written)
	must(err)
	var file definitions.File
	must(input.JSON(text, &file))
	var commands []command.Command
	for pattern, settings := range file.Policies {
		values, err := adminapi.ParsePolicy(pattern, settings)
		must(err)
		commands = append(commands, &command.PolicyPut{Pattern: pattern, Values: values})
	}
	for i, subjects := range []map[string]adminapi.Access{file.Roles, file.Users} {
		for name, access := range subjects {
			parsed, err := access.Parse()
			must(err)
			subject := command.Subject{Role: i == 0, Name: name}
			if !subject.Role {
				commands = append(commands, &command.UserPut{Rule: command.UserNew, Name: name})
			}
			commands = append(commands, &command.AccessPut{Subject: subject, Revision: command.AnyRevision, Access: parsed})
		}
	}
	node := statetest.New(command.Level)
	for _, c := range commands {
		for _, effect := range node.Apply(c) {
			if effect.Refusal != nil {
				t.Fatalf("%+v was refused: %s", c, effect.Refusal.Description)
			}
		}
	}
	return node.Machine
}

// startMigrated starts a node with the definitions.
func startMigrated(t *testing.T, result *migrate.Result) *cluster.Cluster {
	c, file := cluster.Start(t, 1), filepath.Join(t.TempDir(), "definitions.json")
	written, err := json.Marshal(result.Definitions)
	c.Check(err)
	c.Check(os.WriteFile(file, written, 0o600))
	cluster.CLI(t, c.Leader().Admin, "", "def", "apply", file)
	return c
}

// mentions reports whether a note has the text.
func mentions(result *migrate.Result, text string) bool {
	return slices.ContainsFunc(result.Notes, func(n migrate.Note) bool { return strings.Contains(n.Text, text) })
}

// tally counts comparisons, and those in which both brokers agree exactly.
type tally struct{ compared, equal int }

func (c *tally) count(equal bool) {
	c.compared++
	if equal {
		c.equal++
	}
}

// require keeps a translation from passing because it grants nothing and limits nothing.
func (c *tally) require(t *testing.T, what string, percent int) {
	t.Helper()
	t.Logf("%s: %d of %d carried over exactly", what, c.equal, c.compared)
	if len(seeds()) >= 20 && (c.compared == 0 || 100*c.equal < percent*c.compared) {
		t.Errorf("%s: want at least %d %%", what, percent)
	}
}
