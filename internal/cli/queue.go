package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
)

const (
	queueColumns = "name depth in_flight consumers oldest_s paused | delayed bytes unsettled_s full stored delivered redelivered consumed"
	topicColumns = "name subscriptions depth consumers oldest_s paused | in_flight bytes unsettled_s stored delivered consumed"
)

// addressCommand is the noun queue, or topic.
func addressCommand(kind, columns string) *cobra.Command {
	arg := " " + strings.ToUpper(kind)
	pause := func(method, is string) func(*call) error {
		return func(c *call) error {
			if _, err := c.peek(kind, c.args[0]); err != nil {
				return err
			}
			return c.destroy(method, addressPath(kind, c.args[0], "pause"), kind+" "+c.args[0], is)
		}
	}
	return noun(kind, "Create, inspect, pause and purge "+kind+"s",
		lister("queues", "List the "+kind+"s", columns, "kind="+kind),
		watched(remote("info"+arg, "Show a "+kind+"'s statistics", func(c *call) error {
			q, err := c.address(kind, c.args[0])
			if err != nil {
				return err
			}
			return c.details(q, columns)
		})),
		remote("create"+arg, "Create a "+kind+" if it does not exist", func(c *call) error {
			var done admin.Done
			if err := c.do(http.MethodPut, addressPath(kind, c.args[0]), nil, &done); err != nil {
				return err
			}
			return c.say(done, "%s %s was %s",
				kind, done.Name, map[bool]string{false: "created", true: "already there"}[done.Existed])
		}),
		confirms(remote("update"+arg+" SETTING=VALUE...",
			"Change the policy for exactly this "+kind+"; see oncemq policy",
			func(c *call) error { return updatePolicy(c, kind) })),
		destroys(remote("rm"+arg, "Delete a "+kind+" and its messages",
			func(c *call) error { return c.deleteAddress(kind, c.args[0]) })),
		destroys(remote("purge"+arg, "Remove the messages that no consumer holds",
			func(c *call) error { return c.purgeAddress(kind, c.args[0]) })),
		remote("pause"+arg, "Stop delivery until resumed, even across restarts; sends are still accepted",
			pause(http.MethodPut, "paused")),
		remote("resume"+arg, "Resume delivery", pause(http.MethodDelete, "resumed")),
		remote("why"+arg, "Explain why messages are waiting, and show the policies that apply",
			func(c *call) error { return why(c, kind) }))
}

func queueCommand() *cobra.Command {
	c := addressCommand(admin.KindQueue, queueColumns)
	c.AddCommand(dedupCommand())
	return c
}

func why(c *call, kind string) error {
	q, err := c.address(kind, c.args[0])
	if err != nil {
		return err
	}
	consumers, err := list[admin.Consumer](c, "consumers", "address="+q.Name)
	settings, err2 := c.policyOf(q.Name)
	if err = cmp.Or(err, err2); err != nil {
		return err
	}
	reasons := reasonsOf(&q, consumers)
	var st admin.Status
	if c.get(admin.Path("status"), &st) == nil { // it needs another right
		reasons = append(reasons, st.Alarms...)
	}
	return show(c.Command, object{"name": q.Name, "reasons": reasons, "settings": settings}, func(out io.Writer) error {
		fmt.Fprintf(out, "%s has %d messages, %d of them in flight, and %d consumers\n", q.Name, q.Depth, q.InFlight, q.Consumers)
		for _, r := range reasons {
			fmt.Fprintln(out, "-", r)
		}
		if len(settings) == 0 {
			_, err := fmt.Fprintln(out, "no policy matches: the defaults apply")
			return err
		}
		return c.writeTable(out, settings, originColumns)
	})
}

// reasonsOf says what keeps the messages of an address from being consumed.
func reasonsOf(q *admin.Queue, consumers []admin.Consumer) []string {
	const slow = 10 // seconds
	reasons := []string{}
	say := func(is bool, format string, args ...any) {
		if is {
			reasons = append(reasons, fmt.Sprintf(format, args...))
		}
	}
	var held, credit, unfiltered uint64
	for _, k := range consumers {
		if held, credit = held+uint64(k.Held), credit+uint64(k.Credit); !k.Selector {
			unfiltered += uint64(k.Credit)
		}
		away := k.Connection == "0"
		say(away && k.Held > 0, "%d are reserved for a disconnected client, for up to 60 s", k.Held)
		say(!away && k.Unsettled >= slow,
			"client %q has left a delivery unsettled for %d s, and holds %d: oncemq conn close %s",
			k.Client, k.Unsettled, k.Held, k.Connection)
	}
	waits, topic := q.Depth > q.InFlight+q.Delayed && !q.Paused, q.Kind == admin.KindTopic
	say(q.Paused, "it is paused: oncemq %s resume %s", q.Kind, q.Name)
	say(q.Full, "it is full, so sends are refused or held back")
	say(q.Delayed > 0, "%d are waiting for their delivery time or a redelivery delay", q.Delayed)
	say(q.InFlight > held, "%d belong to transactions that are prepared or undecided: oncemq tx ls", q.InFlight-held)
	say(topic && q.Subscriptions == 0, "it has no direct subscriptions, so it stores nothing")
	say(topic && waits, "a message is kept until every subscription has consumed it: oncemq sub ls")
	say(waits && q.Consumers == 0, "no consumer is attached")
	say(waits && q.Consumers > 0 && credit == 0, "its consumers have no credit: they are busy, or too few")
	say(waits && !topic && credit > 0 && unfiltered == 0,
		"the consumers with credit have selectors that match no waiting message")
	say(waits && !topic && unfiltered > 0,
		"the waiting messages are assigned to a busy consumer: their group's, or the exclusive one")
	return reasons
}
