package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// synonyms are verbs that mean the same. A command with one of the names also answers to the others.
var synonyms = [][]string{{"ls", "list"}, {"rm", "delete"}, {"info", "show", "describe"}, {"create", "add"}}

// guesses are further names that people try, by command.
var guesses = map[string][]string{
	"queue": {"queues"}, "topic": {"topics"}, "sub": {"subs", "subscription", "subscriptions"},
	"msg": {"message", "messages"}, "conn": {"connection", "connections"}, "consumer": {"consumers"},
	"policy": {"policies"}, "user": {"users"}, "role": {"roles"}, "context": {"contexts"},
	"session": {"sessions"}, "link": {"links"}, "limit": {"limits", "quota", "quotas"}, "cluster": {"node", "nodes"},

	"cluster status": {"show", "info", "ls", "list"},
	"cluster remove": {"rm"},
	"context select": {"use"},
	"msg browse":     {"ls", "list", "peek"},
	"msg get":        {"show", "info"},
	"msg recv":       {"receive"},
	"msg send":       {"publish"},
	"dlq explain":    {"show", "info"},
	"def export":     {"show"},
	"limit ls":       {"show"},
	"token ls":       {"show"},
	"grant ls":       {"show"},
	"policy set":     {"create", "add"},
	"queue info":     {"status", "stats"},
	"role set":       {"create", "add"},
	"topic info":     {"status", "stats"},
}

// addGuesses gives every command below parent its synonyms and guesses as aliases. A name that is taken is left alone.
func addGuesses(parent *cobra.Command) {
	for _, c := range parent.Commands() {
		names := guesses[strings.TrimPrefix(c.CommandPath(), "oncemq ")]
		for _, same := range synonyms {
			if slices.Contains(same, c.Name()) {
				names = slices.Concat(same, names)
			}
		}
		for _, name := range names {
			if !slices.ContainsFunc(parent.Commands(), func(x *cobra.Command) bool {
				return x.Name() == name || x.HasAlias(name)
			}) {
				c.Aliases = append(c.Aliases, name)
			}
		}
		addGuesses(c)
	}
}

// flagError turns a flag that cannot be parsed into a usage error, and suggests the nearest name for an unknown
// flag.
func flagError(c *cobra.Command, err error) error {
	suggestion := ""
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedShortnames() == "" {
		var names []string
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				names = append(names, "--"+f.Name)
			}
		})
		suggestion = input.DidYouMean("--"+unknown.GetSpecifiedName(), names)
	}
	return fmt.Errorf("%w: %w%s", config.ErrUsage, err, suggestion)
}

// statusCommand is "cluster status" at the top level.
func statusCommand() *cobra.Command {
	return withWatch(onCluster("status", `Show the cluster's members, like "cluster status"`, clusterStatus))
}
