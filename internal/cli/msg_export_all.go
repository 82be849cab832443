package cli

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cli/export"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// importScript is the start of import.sh.
//
//go:embed msg_export_all.sh
var importScript string

// fullExport writes a stopped node's definitions and messages to a directory, with a script that imports them. The
// files are numbered, because not every name of a queue can be that of a file.
type fullExport struct {
	*cobra.Command
	from        admin.Stopped
	dir         string
	definitions *definitions.File
	files       int
	// The script runs steps, then afterBridges, and ends with reminders. Bridges start late, so that their messages do
	// not overtake imported ones, and because they may lead to a subscription.
	steps, afterBridges, reminders script
}

// script is a list of shell commands.
type script struct{ strings.Builder }

// addf adds a line. Each %s in format stands for one of the words, which it quotes.
func (s *script) addf(format string, words ...string) { s.WriteString(shellf(format, words...) + "\n") }

func shellf(format string, words ...string) string {
	var quoted []any
	for _, word := range words {
		quoted = append(quoted, "'"+strings.ReplaceAll(word, "'", `'\''`)+"'")
	}
	return fmt.Sprintf(format, quoted...)
}

// exportAll creates dir. It writes the script last, so that an incomplete export has none.
func exportAll(c *cobra.Command, from admin.Stopped, dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	x := &fullExport{Command: c, from: from, dir: dir}
	for _, part := range []func() error{x.exportDefinitions, x.exportSubscriptions, x.exportAddresses} {
		if err := part(); err != nil {
			return fmt.Errorf("%w; %s is incomplete", err, dir)
		}
	}
	return x.create("import.sh", func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s\nhere=$(dirname \"$0\")\n\n# The steps.\nrequire_empty\n%s%s%s",
			importScript, &x.steps, &x.afterBridges, &x.reminders)
		return err
	})
}

func (x *fullExport) create(name string, write func(io.Writer) error) error {
	file, err := os.OpenFile(filepath.Join(x.dir, name), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(write(file), file.Sync(), file.Close())
}

func (x *fullExport) exportDefinitions() (err error) {
	if x.definitions, err = definitions.Export(x.Context(), x.from.Client()); err != nil {
		return err
	}
	save := func(s *script, name string, f *definitions.File) error {
		if f.Empty() {
			return nil
		}
		s.addf(`oncemq def apply --yes "$here"/%s`, name)
		return x.create(name, func(w io.Writer) error { return writeYAML(w, f) })
	}
	bridges := &definitions.File{Bridges: x.definitions.Bridges}
	rest := *x.definitions
	rest.Bridges = nil
	rest.Subscriptions = nil // the script creates each one, with its messages
	if rest.Policies, err = x.setLimitsAside(); err != nil {
		return err
	}
	err = errors.Join(save(&x.steps, "definitions.yaml", &rest), save(&x.afterBridges, "bridges.yaml", bridges))
	for _, b := range x.from.Machine.Bridges(x.from.Machine.Clocks().Wall) {
		if b.State == command.BridgePaused {
			x.afterBridges.addf("oncemq bridge pause -- %s", b.Name)
		}
	}
	return err
}

// setLimitsAside returns the policies without the settings that would refuse or drop imported messages. It writes the
// whole of each such policy to limits.yaml. An import can exceed a limit that the old cluster kept: messages that were
// in flight now wait, and each subscription gets its own copies.
func (x *fullExport) setLimitsAside() (map[string]adminapi.Settings, error) {
	lifted := map[string]adminapi.Settings{}
	limits := &definitions.File{Policies: map[string]adminapi.Settings{}}
	for pattern, settings := range x.definitions.Policies {
		rest := maps.Clone(settings)
		for _, name := range []string{"max-messages", "max-bytes", "when-full", "last-value-key"} {
			delete(rest, name)
		}
		if len(rest) > 0 {
			lifted[pattern] = rest
		}
		if len(rest) < len(settings) {
			limits.Policies[pattern] = settings
		}
	}
	if limits.Empty() {
		return lifted, nil
	}
	x.reminders.addf(`printf '%%s\n' %s"$here/limits.yaml"`,
		"to do: queue limits and last values are off; once the consumers have caught up, run: oncemq def apply ")
	return lifted, x.create("limits.yaml", func(w io.Writer) error { return writeYAML(w, limits) })
}

// exportMessages writes one file, and adds the command that imports it into target. what names the messages' place.
func (x *fullExport) exportMessages(s *script, of state.BrowseQuery, what, target string) error {
	x.files++
	name := fmt.Sprintf("%d.jsonl", x.files)
	s.addf(`oncemq msg import --skip-routes "$@" -- %s "$here"/%s`, target, name)
	return x.create(name, func(w io.Writer) error {
		r, err := export.FromStopped(x.Context(), x.from, of, 0, w)
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		x.PrintErrf("%s: %s of %s\n", name, input.Counted(r.Messages, "message"), quoteIfUnsafe(what))
		return nil
	})
}

// exportAddresses exports the queues, and the messages that topics have yet to publish.
func (x *fullExport) exportAddresses() error {
	m := x.from.Machine
	for _, a := range m.WatchAll(m.Clocks().Wall) {
		if a.Temporary || !canCreate(a.Name) {
			continue
		}
		kind := adminapi.KindTopic
		if !a.Topic {
			kind = adminapi.KindQueue
		}
		if strings.HasPrefix(a.Name, command.DeadLetterPrefix) { // the definitions leave it out
			x.steps.addf("oncemq queue create %s", a.Name)
		}
		if a.Paused {
			x.steps.addf("oncemq "+kind+" pause -- %s", a.Name)
		}
		var err error
		of := state.BrowseQuery{Name: a.Name, OnlySchedule: a.Topic}
		if !a.Topic && a.Depth > 0 {
			err = x.exportMessages(&x.steps, of, "queue "+a.Name, a.Name)
		} else if a.Topic && a.Delayed > 0 {
			err = x.exportMessages(&x.afterBridges, of, "the schedule of topic "+a.Name, a.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// canCreate reports whether an operator can create an address. The others exist only for their subscribers.
func canCreate(address string) bool { return address[0] != '$' && !command.IsWildcard(address) }

func (x *fullExport) exportSubscriptions() error {
	listed, err := adminapi.ListSubscriptions().All(x.Context(), x.from.Client())
	if err != nil {
		return err
	}
	byID, namesakes := map[string]adminapi.Subscription{}, map[string]int{}
	for _, s := range listed {
		byID[s.ID] = s
		namesakes[s.Topic+"::"+s.Name]++
	}
	m := x.from.Machine
	for _, s := range m.Subscriptions(m.Clocks().Wall) {
		if !s.Durable || s.Ended {
			continue
		}
		filter := byID[strconv.FormatUint(s.ID, 16)].SelectorText
		if err := x.exportSubscription(&s, filter, namesakes[s.Topic+"::"+s.Name] == 1); err != nil {
			return err
		}
	}
	return nil
}

// exportSubscription imports a subscription's messages into a queue of their own, and moves them from there. Sending
// them to the topic would repeat them for every other subscription.
func (x *fullExport) exportSubscription(s *state.SubscriptionInfo, filter string, uniqueName bool) error {
	name, id := s.Topic+"::"+s.Name, ""
	if !uniqueName {
		client := "client=" + s.ContainerID
		if s.Principal == command.BridgePrincipal {
			client = "client~." // it contains the cluster's ID
		}
		id = shellf(` --id="$(id_of %s %s %s %s)"`, s.Topic, s.Name, s.Principal, client)
	}
	exists := x.recreate(s, filter)
	topic, _ := x.from.Machine.Watch(s.Topic, x.from.Machine.Clocks().Wall)
	if exists != nil && s.Paused && !topic.Paused {
		exists.WriteString("oncemq sub pause" + id + shellf(" -- %s %s\n", s.Topic, s.Name))
	}
	if exists == nil {
		x.reminders.addf("printf '%%s\\n' %s", fmt.Sprintf(
			"to do: before the senders start, let user %q, client %q subscribe again as %q", s.Principal, s.ContainerID, name))
	}
	if s.Depth == 0 {
		return nil
	}
	cluster, _, _ := x.from.Machine.Cluster()
	queue := fmt.Sprintf("rescued.%x.%d", cluster[:3], x.files+1)
	x.steps.addf("oncemq queue create %s", queue)
	of := state.BrowseQuery{Name: s.Topic, Subscription: s.ID}
	if err := x.exportMessages(&x.steps, of, "subscription "+name, queue); err != nil {
		return err
	}
	if exists == nil {
		x.reminders.addf("printf '%%s\\n' %s", shellf("  then run: oncemq msg move -- %s %s", queue, name))
		return nil
	}
	exists.WriteString("oncemq msg move --yes" + id + shellf(" -- %s %s\n", queue, name))
	exists.addf("remove_if_empty %s", queue)
	return nil
}

// recreate adds the command that creates a subscription, and returns the part of the script in which it exists. That is
// nil if only its consumer can create it. A similar one would not do: the consumer would replace it with an empty one.
func (x *fullExport) recreate(s *state.SubscriptionInfo, filter string) *script {
	if _, defined := x.definitions.Bridges[s.Name]; defined && s.Principal == command.BridgePrincipal {
		return &x.afterBridges
	}
	_, hasOwner := x.definitions.Users[s.Principal]
	hasOwner = hasOwner || s.Principal == command.Anonymous
	hasFlags := !s.NoLocal && (s.Shared || !s.Global) && !strings.ContainsAny(s.Name, "|\x00")
	if !hasOwner || !hasFlags || !canCreate(s.Topic) || !spells(filter, s.Selector.Form) {
		return nil
	}
	x.steps.addf("oncemq sub create --user=%s --client-id=%s --shared=%s --selector=%s -- %s %s",
		s.Principal, s.ContainerID, strconv.FormatBool(s.Shared), filter, s.Topic, s.Name)
	return &x.steps
}

// spells reports whether a selector's text leads to exactly the stored form.
func spells(text string, form []byte) bool {
	if text == "" {
		return len(form) == 0
	}
	parsed, err := selector.Parse(text)
	return err == nil && bytes.Equal(parsed.AppendTo(nil), form)
}
