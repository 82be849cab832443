package cli

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// death is one time that a message has left a queue (docs/operations/policies.md).
type death struct {
	Queue       string    `json:"from"`
	Reason      string    `json:"reason"`
	Description string    `json:"description"`
	Time        time.Time `json:"time"`
	// Subscription is the ID of the topic's subscription that it left. Below feature level 3 it is not recorded.
	Subscription string `json:"subscription,omitempty"`
}

// deathsOf are those that the broker has noted, the last one last.
func deathsOf(m *admin.Message) (all []death) {
	v, _, _ := amqp.DecodeValue(m.Overlay, amqp.Limits{})
	for _, item := range field[amqp.List](v, command.DeathAnnotation) {
		subscription := ""
		if id := field[uint64](item, "subscription"); id != 0 {
			subscription = strconv.FormatUint(id, 16)
		}
		all = append(all, death{
			field[string](item, "queue"), string(field[amqp.Symbol](item, "reason")), field[string](item, "description"),
			time.UnixMilli(int64(field[amqp.Timestamp](item, "time"))).UTC(), subscription,
		})
	}
	return all
}

func field[T any](of any, key string) T {
	pairs, _ := of.(amqp.Map)
	v, _ := pairs.Lookup(key)
	x, _ := v.(T)
	return x
}

// lastDeath passes over an operator's moves: a dead letter that was put aside still goes back to where it failed.
func lastDeath(all []death) (last death) {
	for _, d := range all {
		if d.Reason != "moved" || last.Reason == "" || last.Reason == "moved" {
			last = d
		}
	}
	return last
}

func dlqCommand() *cobra.Command {
	retry := destroys(selects(remote("retry QUEUE",
		"Move dead letters back to the queue or subscription that they came from"+aboutMoves+`
The failure count restarts at 0. A topic's dead letter goes back to its own subscription only.
Dead letters from a deleted queue or subscription are skipped; use "oncemq msg move" for those.`, retry), 0))
	retry.Flags().String("reason", "", "only messages dead-lettered for this `REASON`, as shown by \"dlq explain\"")
	return noun("dlq", "Inspect and retry dead letters\nQUEUE is the dead-letter queue, such as DLQ.orders.", retry,
		lister("queues", "List the queues whose names start with \"DLQ.\"", queueColumns, `name~^DLQ\.`),
		selects(remote("browse QUEUE", "List dead letters", func(c *call) error {
			return c.browse(c.args[0], "position id from reason description body | properties bytes")
		}), 20),
		selects(remote("explain QUEUE", "Count dead letters by source queue, reason and description", explain), 0),
		destroys(remote("purge QUEUE", "Remove all dead letters from a queue",
			func(c *call) error { return c.purgeAddress(admin.KindQueue, c.args[0]) })))
}

func explain(c *call) error {
	const most = 100 // groups: a description may have an id in it
	type group struct {
		death
		Messages int `json:"messages"`
	}
	groups := map[death]*group{}
	if err := c.scan(admin.Browse{Queue: c.args[0], NoBodies: true}, func(m *admin.Message) (bool, error) {
		d := lastDeath(deathsOf(m))
		key := death{Queue: d.Queue, Reason: d.Reason, Description: d.Description}
		if groups[key] == nil && len(groups) >= most {
			key.Description = "(others)"
		}
		if groups[key] == nil {
			groups[key] = &group{death: key}
		}
		groups[key].Messages++
		groups[key].Time = d.Time
		return true, nil
	}, nil); err != nil {
		return err
	}
	return c.table("groups", slices.SortedFunc(maps.Values(groups), func(a, b *group) int {
		return cmp.Or(b.Messages-a.Messages, a.Time.Compare(b.Time))
	}), "from reason messages time description")
}

func retry(c *call) error {
	queues, err := list[admin.Queue](c, "queues", "kind="+admin.KindQueue)
	if err != nil {
		return err
	}
	subscriptions, err := list[admin.Subscription](c, "subscriptions")
	if err != nil {
		return err
	}
	there := map[string]bool{}
	for _, q := range queues {
		there[q.Name] = q.Name != c.args[0]
	}
	byID, byName := indexSubscriptions(subscriptions)
	return c.move(c.args[0], func(m *admin.Message) destination {
		switch d := lastDeath(deathsOf(m)); {
		case d.Reason != cmp.Or(c.text("reason"), d.Reason):
			return destination{}
		case d.Subscription != "":
			return byID[d.Subscription]
		case there[d.Queue]:
			return destination{address: d.Queue}
		default:
			return byName[d.Queue]
		}
	})
}

// indexSubscriptions returns them by ID and by topic::name. A name that several share has the zero destination, because
// a dead letter must not reach the wrong one.
func indexSubscriptions(all []admin.Subscription) (byID, byName map[string]destination) {
	byID, byName = map[string]destination{}, map[string]destination{}
	for _, s := range all {
		d, name := destination{s.Topic, s.ID}, s.Topic+"::"+s.Name
		byID[s.ID] = d
		if _, shared := byName[name]; shared {
			d = destination{}
		}
		byName[name] = d
	}
	return byID, byName
}

func traceCommand() *cobra.Command {
	c := remote("trace MESSAGE-ID", `Find a message in any queue and show where it has been
The command scans stored messages in batches. It cannot find a message that has been consumed.`, trace)
	c.Flags().String("in", "", "search only queues that match `REGEXP`")
	return c
}

func trace(c *call) error {
	queues, err := list[admin.Queue](c, "queues", "depth>0", "name~"+c.text("in"))
	if err != nil {
		return err
	}
	var found []object
	for _, q := range queues {
		err := c.scan(admin.Browse{Queue: q.Name, Selector: "JMSMessageID = '" + strings.ReplaceAll(c.args[0], "'", "''") + "'"}, func(m *admin.Message) (bool, error) {
			found = append(found, rowOf(q.Name, m))
			return true, nil
		}, nil)
		if status := admin.StatusOf(err); status == http.StatusForbidden {
			c.PrintErrln("not searched:", err)
		} else if err != nil && status != http.StatusNotFound {
			return err
		}
	}
	if len(found) == 0 {
		return fmt.Errorf("no queue has a message %q: it was consumed, expired or removed, "+
			"its transaction isn't committed, or it never arrived", c.args[0])
	}
	return show(c.Command, object{"messages": found}, func(out io.Writer) error {
		for i, m := range found {
			if i > 0 {
				fmt.Fprintln(out, "another message with the same id:")
			}
			for _, d := range loosely[[]death](m["deaths"]) {
				fmt.Fprintln(out, d.Time.Local().Format(time.DateTime), " left", harmless(strings.TrimSpace(d.Queue+" ("+d.Reason+") "+d.Description)))
			}
			fmt.Fprintf(out, "%-19s  %s %s at position %s, delivery-count %s\n", "now", map[any]string{true: "is held by a consumer of", false: "waits in"}[m["held"]], m["queue"], m["position"], m["count"])
		}
		return nil
	})
}
