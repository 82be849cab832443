package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/migrate"
)

func migrateCommand() *cobra.Command {
	var properties []string
	var source migrate.Source
	artemis := local("artemis FILE...", "Translate the configuration of ActiveMQ Artemis or HornetQ into definitions\n"+
		"Give broker.xml, and any of artemis-users.properties, artemis-roles.properties and login.config.\n"+
		"For HornetQ, give hornetq-configuration.xml, hornetq-jms.xml and hornetq-users.xml.\n"+
		"For WildFly or JBoss, give standalone*.xml and application-roles.properties.\n"+
		"The definitions go to standard output, for \"oncemq def apply\". Everything that they\n"+
		"do not express exactly is listed on standard error.",
		func(c *call) error { return translateFiles(c, migrate.Artemis, properties, source) })
	artemis.Aliases = []string{"hornetq", "wildfly"}
	artemis.Flags().StringArrayVar(&source.Subscriptions, "subscription", nil,
		"`NAME` of a multicast queue that a JMS durable subscriber reads, and that needs no queue; can be repeated")
	artemis.Flags().StringArrayVar(&source.Queues, "queue", nil,
		"`NAME` of an address whose queue clients created, so that the files lack it; can be repeated")
	artemis.Flags().StringArrayVar(&source.Topics, "topic", nil,
		"`NAME` of a multicast address that the files do not declare; can be repeated")
	openMQ := local("openmq FILE...", "Translate the configuration of Open MQ into definitions\n"+
		"Give config.properties, the user file passwd, accesscontrol.properties, and the output\n"+
		"of \"imqcmd query dst\" for each destination, in any order.\n"+
		"The definitions go to standard output, for \"oncemq def apply\". Everything that they\n"+
		"do not express exactly is listed on standard error.",
		func(c *call) error { return translateFiles(c, migrate.OpenMQ, properties, source) })
	classic := local("activemq FILE...", "Translate the configuration of ActiveMQ Classic into definitions\n"+
		"Give activemq.xml, and any of users.properties, groups.properties, login.config and\n"+
		"credentials.properties.\n"+
		"The definitions go to standard output, for \"oncemq def apply\". Everything that they\n"+
		"do not express exactly is listed on standard error.",
		func(c *call) error { return translateFiles(c, migrate.ActiveMQ, properties, source) })
	classic.Flags().StringArrayVar(&source.Queues, "queue", nil,
		"`NAME` of a queue that the files do not declare, or a wildcard whose names are all queues; can be repeated")
	classic.Flags().StringArrayVar(&source.Topics, "topic", nil,
		"`NAME` of a topic that the files do not declare, or a wildcard whose names are all topics; can be repeated")
	for _, command := range []*cobra.Command{classic, artemis, openMQ} {
		command.Flags().StringArrayVarP(&properties, "property", "D", nil,
			"`NAME=VALUE` of a ${NAME} in the files (default: the environment variable NAME); can be repeated")
	}
	return noun("migrate", "Translate another broker's configuration", classic, artemis, openMQ)
}

// translator translates the files of one kind of broker.
type translator func(ctx context.Context, source migrate.Source, files []string) (*migrate.Result, error)

// translateFiles completes a source that has the values of the flags.
func translateFiles(c *call, translate translator, properties []string, source migrate.Source) error {
	given := map[string]string{}
	for _, text := range properties {
		name, value, ok := input.Assignment(text)
		if !ok || name == "" {
			return fmt.Errorf("%w: --property takes NAME=VALUE", config.ErrUsage)
		}
		given[name] = value
	}
	source.Read = func(_ context.Context, name string) (raw []byte, err error) {
		err = fromFile(c.Command, name, func(r io.Reader) (err error) {
			raw, err = input.Bytes(r, input.MaxDefinitions)
			return err
		})
		return raw, err
	}
	source.Property = func(name string) (string, bool) {
		if value, ok := given[name]; ok {
			return value, true
		}
		return os.LookupEnv(name)
	}
	ctx := c.Context()
	result, err := input.Await(ctx, func() (*migrate.Result, error) { return translate(ctx, source, c.args) })
	if err != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("%w: %w", config.ErrUsage, err))
	}
	return show(c.Command, result, func(out io.Writer) error {
		printMigrationNotes(c, result)
		return writeYAML(out, result.Definitions)
	})
}

// printMigrationNotes writes the notes to standard error, the most important last.
func printMigrationNotes(c *call, result *migrate.Result) {
	for _, section := range []struct {
		kind  migrate.Kind
		title string
	}{
		{migrate.Unneeded, "Not needed"},
		{migrate.Manual, "To set up by hand"},
		{migrate.Changed, "Translated with a difference"},
		{migrate.Unsupported, "No equivalent"},
	} {
		title := section.title + ":\n"
		for _, n := range result.Notes {
			if n.Kind != section.kind {
				continue
			}
			c.PrintErrf("%s  %s:%d: %s\n", title, n.File, n.Line, noteText(n))
			title = ""
		}
	}
	f := result.Definitions
	c.PrintErrf("Translated: queues %d, topics %d, policies %d, roles %d, users %d\n",
		len(f.Queues), len(f.Topics), len(f.Policies), len(f.Roles), len(f.Users))
	if len(f.Routes) > 0 {
		c.PrintErrf("Routes: %d\n", len(f.Routes))
	}
	c.PrintErrf("Checked: %d addresses and sample names against the old rules\n", result.Checked)
}

// maxNoteAddresses limits the addresses in one line of the report.
const maxNoteAddresses = 20

// noteText returns a note as one line. It lists the addresses unless the line quotes them all already.
func noteText(n migrate.Note) string {
	text := n.Item
	if n.Text != "" {
		text += ": " + n.Text
	}
	if len(n.Contents) > 0 {
		text += " [contains " + strings.Join(n.Contents, ", ") + "]"
	}
	if !slices.ContainsFunc(n.Addresses, func(name string) bool { return !strings.Contains(text, strconv.Quote(name)) }) {
		return text
	}
	text += " [affects " + strings.Join(n.Addresses[:min(len(n.Addresses), maxNoteAddresses)], ", ")
	if more := len(n.Addresses) - maxNoteAddresses; more > 0 {
		text += fmt.Sprintf(", and %d more that -o json lists", more)
	}
	return text + "]"
}
