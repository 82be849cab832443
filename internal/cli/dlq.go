package cli

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/forward"
)

func dlqCommand() *cobra.Command {
	retry := withPositions(destructive(withSelection(onCluster("retry QUEUE",
		"Move dead letters back to the queue or subscription that they came from"+aboutMoves+`
The failure count restarts at 0. A topic's dead letter goes back to its own subscription only.
Dead letters from a deleted queue or subscription are skipped; use "oncemq msg move" for those.
So are those with the reason duplicate-id, unless --reason names it: they may be repeats, whose
retry does their work twice. They go on like a new send, through routes and to all subscriptions.`, retry), 0)))
	retry.Flags().Lookup("position").Usage = "only the message at this `POSITION`, from \"dlq browse\""
	retry.Flags().String("body", "", "with --position, first replace the message's body with this `FILE`"+orStdin)
	retry.Flags().String("reason", "", "only messages dead-lettered for this `REASON`, as shown by \"dlq explain\"")
	retry.Flags().String("from", "", "only messages that came from this `ADDRESS`, as shown by \"dlq explain\"")
	retry.Flags().String("description", "", "only messages whose failure has this `TEXT`, which may be empty; "+
		"as shown by \"dlq explain\", it may have * in place of every number and ID")
	return noun("dlq", "Inspect and retry dead letters\nQUEUE is the dead-letter queue, such as DLQ.orders.", retry,
		listing("List the queues whose names start with \"DLQ.\"\n"+
			"A note names the other queues to which policies send dead letters.",
			queueColumns(), listDeadLetterQueues),
		withSelection(onCluster("browse QUEUE", "List dead letters", func(c *call) error {
			c.suggestDeadLetterQueue(c.args[0])
			f := adminapi.FieldsOf[adminapi.MessageSummary]()
			return c.browse(adminapi.Browse{Queue: c.args[0]},
				columnsOf(&f.Position, &f.ID, &f.From, &f.Reason, &f.Description, &f.Body).
					andWide(&f.Properties, &f.Bytes, &f.Arrived))
		}), 20),
		withSelection(onCluster("explain QUEUE", "Count dead letters by source queue, reason and description\n"+
			"Descriptions that differ only in numbers and IDs count as one, and have * in their place.", explain), 0),
		dlqPurgeCommand())
}

// listDeadLetterQueues keeps the targets of policies out of the rows. Scripts purge those, and a target may hold live
// work.
func listDeadLetterQueues(c *call, query []adminapi.Parameter) (shown, total int, err error) {
	queues := adminapi.ListQueues().With(adminapi.Matches(&adminapi.FieldsOf[adminapi.Queue]().Name, `^DLQ\.`))
	rows, err := queues.With(query...).Rows().Do(c.Context(), c.api)
	if err != nil {
		return 0, 0, err
	}
	targets, err := list(c, adminapi.ListDeadLetterTargets())
	if err != nil {
		return 0, 0, err
	}
	answer := object{queues.Key(): rows.Items}
	if len(targets) > 0 {
		answer["policy_targets"] = targets
	}
	err = show(c.Command, answer, func(out io.Writer) error { return c.writeTable(out, rows.Items, queueColumns()) })
	for _, q := range targets {
		if !c.is("watch") {
			c.PrintErrf("note: a policy also sends dead letters to %s, which has %s\n",
				quoteIfUnsafe(q.Name), input.Counted(q.Depth, "message"))
		}
	}
	return len(rows.Items), rows.Total, err
}

func explain(c *call) error {
	result, err := diagnose.Service{}.DeadLetters(
		c.Context(), c.api, c.args[0], c.text("selector"), c.number("limit"), adminapi.Scan{})
	if err != nil {
		return err
	}
	c.suggestDeadLetterQueue(c.args[0])
	f := adminapi.FieldsOf[adminapi.DeadLetterGroup]()
	err = c.table(adminapi.Key(&adminapi.FieldsOf[adminapi.DeadLetters]().Groups), result.Groups,
		columnsOf(&f.Queue, &f.Reason, &f.Messages, &f.Time, &f.Description).andWide(&f.Example))
	for _, advice := range result.Advice {
		c.PrintErrln("hint:", advice)
	}
	return err
}

func retry(c *call) error {
	origins, err := diagnose.ReadOrigins(c.Context(), c.api, c.args[0])
	if err != nil {
		return err
	}
	if c.byPosition() || c.Flags().Changed("body") {
		return retryOne(c, origins)
	}
	warned := map[string]bool{}
	reasons := map[string]bool{}
	sources := map[string]bool{}
	matched := false
	returned := false
	var maybeRepeats uint64
	err = c.move(c.args[0], func(m *adminapi.Message) (to destination) {
		d := diagnose.LastDeath(diagnose.Deaths(m))
		reasons[d.Reason], sources[d.Queue] = true, true
		if d.Reason != cmp.Or(c.text("reason"), d.Reason) || d.Queue != cmp.Or(c.text("from"), d.Queue) ||
			(c.Flags().Changed("description") && !diagnose.HasCause(d.Description, c.text("description"))) {
			return destination{}
		}
		matched = true
		if d.Reason == forward.ReasonDuplicateID {
			maybeRepeats++
			if c.text("reason") == "" {
				return destination{}
			}
		}
		origin := origins.Of(d)
		to = destination{origin.Address, origin.Subscription}
		if to.address == "" && d.Queue != "" && d.Queue != c.args[0] && !warned[d.Queue] {
			warned[d.Queue] = true
			c.PrintErrf("warning: skipping dead letters from %s, which was deleted or cannot be identified; "+
				"use \"oncemq msg move\" for those\n", quoteIfUnsafe(d.Queue))
		}
		returned = returned || to.address != ""
		return to
	})
	if maybeRepeats > 0 {
		c.warnOfRepeats(maybeRepeats)
	}
	if err == nil && !matched {
		c.warnOfNoMatch(reasons, sources)
	}
	if err == nil && !returned {
		c.suggestDeadLetterQueue(c.args[0])
	}
	return err
}

// retryOne moves the dead letter at --position back.
func retryOne(c *call, origins *diagnose.Origins) error {
	positions, err := c.positions()
	if err != nil {
		return err
	}
	if len(positions) > 1 || c.Flags().Changed("from") || c.Flags().Changed("description") {
		return fmt.Errorf("%w: --position names one dead letter, without --from or --description", config.ErrUsage)
	}
	var death adminapi.Death
	err = c.withMessageAt(c.args[0], positions[0], func(m *adminapi.Message) error {
		death = diagnose.LastDeath(diagnose.Deaths(m))
		return nil
	})
	if err != nil {
		return err
	}
	origin, reason := origins.Of(death), c.text("reason")
	switch {
	case origin.Address == "":
		return fmt.Errorf("the place where message %d failed is unknown or was deleted; use oncemq msg move", positions[0])
	case death.Reason != reason && (reason != "" || death.Reason == forward.ReasonDuplicateID):
		return fmt.Errorf("message %d has the reason %s; to retry it, say so with --reason", positions[0], death.Reason)
	}
	return c.movePositions(c.args[0], destination{origin.Address, origin.Subscription})
}

// warnOfRepeats tells of the dead letters with a used duplicate ID that a retry has met.
func (c *call) warnOfRepeats(n uint64) {
	const risk = "if one only repeats the first message with its ID, its retry does the work twice"
	if c.text("reason") != "" {
		c.PrintErrf("warning: selected %s with a used duplicate ID: %s\n", input.Counted(n, "dead letter"), risk)
		return
	}
	c.PrintErrf("warning: skipped %s with a used duplicate ID: %s; check them, then add --reason %s\n",
		input.Counted(n, "dead letter"), risk, forward.ReasonDuplicateID)
}

// suggestDeadLetterQueue helps a user who has named a queue in place of its dead-letter queue.
func (c *call) suggestDeadLetterQueue(name string) {
	if q, err := c.address(adminapi.KindQueue, "DLQ."+name); err == nil && q.Depth > 0 {
		c.PrintErrf("warning: the dead letters of %s are in %s\n",
			quoteIfUnsafe(name), quoteIfUnsafe(q.Name))
	}
}

// warnOfNoMatch warns that the filters of a retry, if it has any, matched nothing, and lists the values that it
// found instead.
func (c *call) warnOfNoMatch(reasons, sources map[string]bool) {
	var filters []string
	for _, name := range []string{"reason", "from", "description", "selector"} {
		if c.Flags().Changed(name) {
			filters = append(filters, fmt.Sprintf("--%s %q", name, c.text(name)))
		}
	}
	if len(filters) == 0 {
		return
	}
	found := ""
	list := func(what string, values map[string]bool) {
		const most = 10
		delete(values, "")
		if names := slices.Sorted(maps.Keys(values)); len(names) > most {
			found += fmt.Sprintf("; %s found: %s, …", what, strings.Join(names[:most], ", "))
		} else if len(names) > 0 {
			found += fmt.Sprintf("; %s found: %s", what, strings.Join(names, ", "))
		}
	}
	list("reasons", reasons)
	if c.Flags().Changed("from") {
		list("sources", sources)
	}
	c.PrintErrf("warning: no message in %s matches %s%s; see oncemq dlq explain\n",
		quoteIfUnsafe(c.args[0]), strings.Join(filters, " "), quoteIfUnsafe(found))
}
