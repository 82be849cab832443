package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/events"
	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/input"
)

// queueRates is a queue with its rates, in messages per second.
type queueRates struct {
	adminapi.Queue
	In             uint64 `json:"in/s"`
	Out            uint64 `json:"out/s"`
	RedeliveryRate uint64 `json:"redelivered/s"`
}

func topColumns() columns {
	f := adminapi.FieldsOf[queueRates]()
	return columnsOf(&f.Name, &f.In, &f.Out, &f.RedeliveryRate, &f.Depth, &f.InFlight, &f.Consumers, &f.Due).
		andWide(&f.Unsettled, &f.Bytes, &f.Waiting)
}

// rates remembers the previous sample.
type rates struct {
	at     time.Time
	queues map[string]adminapi.Queue
	// node is the node that responded. Each node counts from its own start, so the counts of two nodes cannot
	// be compared.
	node string
}

// sample returns all queues with their rates since the previous sample, busiest first, and their sum.
func (r *rates) sample(c *call) (all []queueRates, sum queueRates, err error) {
	queues, err := list(c, adminapi.ListQueues())
	if err != nil {
		return nil, sum, err
	}
	before, seconds := r.queues, time.Since(r.at).Seconds()
	moved := r.node != c.api.Current()
	*r = rates{time.Now(), map[string]adminapi.Queue{}, c.api.Current()}
	rate := func(now, was uint64) uint64 { return uint64(float64(now-min(now, was))/seconds + 0.5) }
	for _, q := range queues {
		was := before[q.Name]
		if moved {
			was = q
		}
		b := queueRates{q, rate(q.Stored, was.Stored), rate(q.Consumed, was.Consumed), rate(q.Redelivered, was.Redelivered)}
		r.queues[q.Name], all = q, append(all, b)
		sum.In = sum.In + b.In
		sum.Out = sum.Out + b.Out
		sum.Depth = sum.Depth + q.Depth
		sum.Due = max(sum.Due, q.Due)
	}
	slices.SortStableFunc(all, func(a, b queueRates) int {
		return cmp.Or(cmp.Compare(b.In+b.Out, a.In+a.Out), cmp.Compare(b.Depth, a.Depth))
	})
	return all, sum, nil
}

func topCommand() *cobra.Command {
	var every time.Duration
	c := onCluster("top", "Watch the cluster and its busiest queues, until q or Ctrl-C\nLong names are "+
		"shortened to fit the terminal, or 80 columns; -o wide shows them in full.", func(c *call) error {
		var r rates
		out := c.OutOrStdout()
		if _, _, err := r.sample(c); err != nil {
			return err
		}
		// Rates need two samples. The first screen must not take a long --every to appear.
		first := every
		if !c.is("once") {
			first = min(every, time.Second)
		}
		if !sleep(c.Context(), first) {
			return nil
		}
		draw := func() error {
			columns, _ := terminal.Size(out)
			return r.draw(c, columns)
		}
		if c.is("once") {
			return draw()
		}
		return watch(c.Command, every, draw)
	})
	c.Flags().DurationVar(&every, "every", time.Second, "`TIME` between refreshes")
	c.Flags().Bool("once", false, "print once and exit")
	c.Flags().Uint("limit", 12, "show `N` queues")
	return c
}

// draw prints one screen that is at most the given number of columns wide.
func (r *rates) draw(c *call, columns int) error {
	all, sum, err := r.sample(c)
	if err != nil {
		return err
	}
	tx := adminapi.FieldsOf[adminapi.Transaction]()
	prepared, err := list(c, adminapi.ListPreparedTransactions(), adminapi.Is(&tx.Heuristic, false))
	cl, err2 := ask(c, adminapi.GetCluster())
	st, err3 := ask(c, adminapi.GetStatus())
	if err = cmp.Or(err, err2, err3); err != nil {
		return err
	}
	problems := c.stoppedWork()
	first := all[:min(uint64(len(all)), c.number("limit"))]
	answer := object{"cluster": cl, "status": st, "prepared": len(prepared), "queues": first}
	if len(problems) > 0 {
		answer[adminapi.AttentionList] = problems
	}
	return show(c.Command, answer, func(out io.Writer) error {
		if c.text("output") != "wide" && c.text("output") != "name" {
			c.maxWidth = columns
		}
		c.writeWrapped(out, "  ", r.at.Format(time.TimeOnly+"-07:00"),
			fmt.Sprintf("%d in/s", sum.In), fmt.Sprintf("%d out/s", sum.Out),
			fmt.Sprintf("%d messages in %d addresses", sum.Depth, len(all)),
			fmt.Sprintf("oldest %v", time.Duration(sum.Due)*time.Second), fmt.Sprintf("%d prepared", len(prepared)))
		alarms := "no alarm"
		if len(st.Alarms) > 0 {
			alarms = input.Counted(len(st.Alarms), "alarm") + ":"
		}
		c.writeWrapped(out, "  ", "memory "+cmp.Or(shareOf(st.MemoryUsed, st.MemoryLimit), "-"),
			"state "+cmp.Or(shareOf(st.Capacity.MemoryUsed, st.Capacity.MemoryBudget), "-"),
			fmt.Sprintf("disk %d MiB free", st.Capacity.DiskFree>>20), alarms)
		for _, alarm := range st.Alarms {
			c.writeWrapped(out, " ", strings.Fields(alarm)...)
		}
		c.writeAttention(out, problems, 3)
		fmt.Fprintln(out)
		f := adminapi.FieldsOf[memberRow]()
		err := c.writeMembers(out, &cl, nil, columnsOf(&f.Node, &f.Name, &f.Role, &f.State, &f.Connections))
		fmt.Fprintln(out)
		return cmp.Or(err, c.writeTable(out, viaJSON[[]object](first), topColumns()))
	})
}

func eventsCommand() *cobra.Command {
	c := onCluster("events [REGEXP]", "Show a node's recent events, optionally filtered by code\nEvents from all nodes "+
		"are also published on the topics $events.#. docs/reference/events.md\nexplains each code.",
		func(c *call) error {
			var seen events.Event
			failing := false
			wanted := adminapi.Matches(&adminapi.FieldsOf[events.Event]().Code, append(c.args, "")[0])
			for first := true; first || (c.is("watch") && sleep(c.Context(), time.Second)); first = false {
				all, err := list(c, adminapi.ListEvents(), wanted)
				if err != nil && first {
					return err
				}
				if err != nil && !failing && c.Context().Err() == nil {
					notice(c.ErrOrStderr(), "%v; still trying", err)
				}
				failing = err != nil
				for _, e := range all {
					if e.Number <= seen.Number && !e.Time.After(seen.Time) { // a restarted node numbers its events from 1 again
						continue
					}
					seen = e
					if err := c.printResult(e, "%s %-5s %-17s %s  %s", input.MomentText(e.Time), e.Level, e.Code,
						quoteIfUnsafe(e.Text), cell("", viaJSON[object](e.Attributes))); err != nil {
						return err
					}
				}
			}
			return nil
		})
	c.Flags().BoolP("watch", "w", false, "keep printing new events until Ctrl-C")
	return c
}
