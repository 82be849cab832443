package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/config"
)

func queueColumns() columns {
	f := adminapi.FieldsOf[adminapi.Queue]()
	return columnsOf(&f.Name, &f.Depth, &f.InFlight, &f.Consumers, &f.Due, &f.Paused).
		andWide(&f.Delayed, &f.Bytes, &f.Unsettled, &f.Full, &f.Stored, &f.Delivered, &f.Redelivered, &f.Consumed,
			&f.Waiting, &f.Expired, &f.Displaced, &f.DuplicateIDs, &f.OldestID)
}

func topicColumns() columns {
	f := adminapi.FieldsOf[adminapi.Queue]()
	return columnsOf(&f.Name, &f.Subscriptions, &f.Depth, &f.Consumers, &f.Due, &f.Paused).
		andWide(&f.InFlight, &f.Bytes, &f.Unsettled, &f.Stored, &f.Delivered, &f.Consumed, &f.Full, &f.Waiting,
			&f.Expired, &f.Displaced, &f.NoSubscription, &f.DuplicateIDs, &f.OldestID)
}

// addressCommand returns the command queue or topic, according to kind.
func addressCommand(kind string, columns columns) *cobra.Command {
	arg := " " + strings.ToUpper(kind)
	pause := func(request func(name string) adminapi.Request[adminapi.Done], is string) func(*call) error {
		return func(c *call) error {
			if _, err := c.peek(kind, c.args[0]); err != nil {
				return err
			}
			return change(c, request(c.args[0]).With(adminapi.OfKind(kind)), kind+" "+c.args[0], is)
		}
	}
	return noun(kind, "Create, inspect, pause and purge "+kind+"s",
		listing("List the "+kind+"s\nA table has one line for all temporary ones, unless you filter or sort it.",
			columns, func(c *call, query []adminapi.Parameter) (shown, total int, err error) {
				return listAddresses(c, kind, columns, query)
			}),
		withWatch(onCluster("info"+arg, "Show a "+kind+"'s statistics", func(c *call) error {
			q, err := c.address(kind, c.args[0])
			if err != nil {
				return err
			}
			return c.details(q, columns, historyLines(q.History)...)
		})),
		withYes(onCluster("create"+arg+" [SETTING=VALUE...]", "Create a "+kind+" if it does not exist\n"+
			"The settings go into the policy for exactly this "+kind+", also if it exists; see oncemq policy.",
			func(c *call) error { return createAddress(c, kind) })),
		withYes(onCluster("update"+arg+" SETTING=VALUE...",
			"Change the policy for exactly this "+kind+"; see oncemq policy",
			func(c *call) error { return updatePolicy(c, kind) })),
		destructive(onCluster("rm"+arg, "Delete a "+kind+" and its messages",
			func(c *call) error { return c.deleteAddress(kind, c.args[0]) })),
		destructive(onCluster("purge"+arg, "Remove the messages that no consumer holds",
			func(c *call) error { return c.purgeAddress(kind, c.args[0]) })),
		onCluster("pause"+arg, "Stop delivery until resumed, even across restarts; sends are still accepted",
			pause(adminapi.PauseQueue, "paused")),
		onCluster("resume"+arg, "Resume delivery", pause(adminapi.ResumeQueue, "resumed")),
		retryCommand(kind),
		onCluster("why"+arg, "Explain why messages are waiting, and show the policies that apply",
			func(c *call) error { return why(c, kind) }))
}

// listAddresses folds the clients' temporary addresses, which would crowd a table.
func listAddresses(c *call, kind string, columns columns, query []adminapi.Parameter) (shown, total int, err error) {
	f := adminapi.FieldsOf[adminapi.Queue]()
	all := adminapi.ListQueues().With(adminapi.Is(&f.Kind, kind))
	isTable := c.text("output") == "table" || c.text("output") == "wide"
	if !isTable || len(c.args) > 0 || c.Flags().Changed("where") || c.text("sort") != "" {
		return showList(c, all.With(query...), columns)
	}
	temporary, err := list(c, all, adminapi.Is(&f.Temporary, true))
	if err != nil {
		return 0, 0, err
	}
	lasting := all.With(adminapi.Is(&f.Temporary, false)).With(query...)
	if shown, total, err = showList(c, lasting, columns); err != nil || len(temporary) == 0 {
		return shown, total, err
	}
	var depth uint64
	for _, q := range temporary {
		depth += q.Depth
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "(temporary %ss: %d, with a depth of %d; --where temporary=true lists them)\n",
		kind, len(temporary), depth)
	return shown, total, err
}

// createAddress sets the policy first, so that a refused setting leaves no address that works without it.
func createAddress(c *call, kind string) error {
	if len(c.args) > 1 {
		if err := adminapi.CheckName(c.args[0]); err != nil {
			return fmt.Errorf("%w: %w", config.ErrUsage, err)
		}
		if strings.ContainsAny(c.args[0], "*#") {
			return fmt.Errorf("%w: settings for a pattern need oncemq policy update", config.ErrUsage)
		}
		if q, err := c.queue(c.args[0]); err == nil && q.Kind != kind {
			return adminapi.WrongKind(q.Name, q.Kind, kind)
		}
		if _, err := storePolicy(c, mergeSettings); err != nil {
			return err
		}
	}
	done, err := ask(c, adminapi.CreateQueue(c.args[0]).With(adminapi.OfKind(kind)))
	if err != nil {
		if len(c.args) > 1 {
			c.PrintErrf("warning: the policy %s has been set all the same\n", quoteIfUnsafe(c.args[0]))
		}
		return err
	}
	result := creation(done.Existed, done.MadePermanent)
	if len(c.args) > 1 {
		result += "; its policy was set"
	}
	return c.printResult(done, "%s %s was %s", kind, done.Name, result)
}

// creation says what a create command has done.
func creation(existed, madePermanent bool) string {
	switch {
	case madePermanent:
		return "already there, and is now permanent"
	case existed:
		return "already there"
	}
	return "created"
}

func queueCommand() *cobra.Command {
	c := addressCommand(adminapi.KindQueue, queueColumns())
	f := adminapi.FieldsOf[adminapi.QueueHistory]()
	histories := lister(adminapi.ListHistories(), "List the histories of queues and topics, also of deleted ones",
		columnsOf(&f.Name, &f.Records, &f.Bytes, &f.Oldest, &f.CompleteSince).andWide(&f.Retention, &f.MaxBytes))
	histories.Use, histories.Aliases = "histories", nil
	c.AddCommand(dedupCommand(), histories)
	return c
}

func why(c *call, kind string) error {
	e, err := diagnose.Service{}.Why(c.Context(), c.api, kind, c.args[0])
	if err != nil {
		return err
	}
	reasons, settings := e.Reasons, viaJSON[[]object](e.Settings)
	f := adminapi.FieldsOf[adminapi.Explanation]()
	answer := object{
		adminapi.Key(&f.Name): e.Name, adminapi.Key(&f.Reasons): reasons, adminapi.Key(&f.Settings): settings,
	}
	if len(e.RouteNotes) > 0 {
		answer[adminapi.Key(&f.RouteNotes)] = e.RouteNotes
	}
	if e.Failing > 0 {
		answer[adminapi.Key(&f.Failing)] = e.Failing
		answer[adminapi.Key(&f.Retrying)], answer[adminapi.Key(&f.Retries)] = e.Retrying, e.Retries
	}
	if e.OnHold > 0 {
		answer[adminapi.Key(&f.OnHold)] = e.OnHold
	}
	return show(c.Command, answer, func(out io.Writer) error {
		fmt.Fprintf(out, "%s has %d messages, %d of them in flight, and %d consumers\n",
			e.Name, e.Depth, e.InFlight, e.Consumers)
		for _, r := range reasons {
			fmt.Fprintln(out, "-", r)
		}
		if err := writeRetries(c, out, kind, &e); err != nil {
			return err
		}
		if len(settings) == 0 {
			_, err := fmt.Fprintln(out, "no policy matches: the defaults apply")
			return err
		}
		return c.writeTable(out, settings, originColumns())
	})
}
