package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

const aboutText = "find `TEXT`, whatever its case, in IDs, group IDs, subjects, properties, and text or map bodies"

// searchText completes a query from the flags --text, --since and --until, and runs it. It reports what was not
// searched.
func (c *call) searchText(q adminapi.ChainQuery) (trace.Chain, error) {
	if q.Text = c.text("text"); strings.TrimSpace(q.Text) == "" {
		return trace.Chain{}, fmt.Errorf("%w: --text is empty", config.ErrUsage)
	}
	var errs [2]error
	q.Since, errs[0] = c.timeOrAge("since")
	q.Until, errs[1] = c.timeOrAge("until")
	if err := cmp.Or(errs[:]...); err != nil {
		return trace.Chain{}, err
	}
	found, err := c.chain(q)
	for _, skipped := range found.NotSearched {
		c.PrintErrln("not searched:", skipped.Error)
	}
	if found.SkippedBodies > 0 {
		c.PrintErrf("not searched: the bodies of %s, which are binary or above 1 MiB\n",
			input.Counted(found.SkippedBodies, "message"))
	}
	return found, err
}

func traceText(c *call, q adminapi.ChainQuery) error {
	found, err := c.searchText(q)
	if err != nil {
		return err
	}
	defer c.PrintErr(coverageText(&found))
	if len(found.Steps) == 0 {
		return fmt.Errorf("none of the %s that were searched contains %q",
			input.Counted(found.Searched, "message"), c.text("text"))
	}
	return show(c.Command, found, func(out io.Writer) error {
		_, err := io.WriteString(out, matchesText(found.Steps))
		return err
	})
}

// browseText lists the newest messages of a queue, topic or history that contain the text.
func browseText(c *call) error {
	name := c.args[0]
	if c.text("selector")+c.text("id") != "" || (strings.Contains(name, "::") && !command.IsTemporary(name)) {
		return fmt.Errorf("%w: --text searches a whole queue, topic or history, and takes no selector", config.ErrUsage)
	}
	// This fails if the name is misspelt, or if the user may not browse it.
	first := adminapi.Browse{Queue: name, NoBodies: true}
	if _, err := c.api.Browse(c.Context(), first, func(*adminapi.Message) error { return nil }); err != nil {
		return err
	}
	limit := cmp.Or(c.number("limit"), adminapi.MaxChainSteps)
	q := adminapi.ChainQuery{Among: "waiting", MaxSteps: min(limit, adminapi.MaxChainSteps)}
	columns, address := messageColumns(), name
	if origin, isHistory := command.CutHistory(name); isHistory {
		q.Among, columns, address = "history", recordColumns(), origin
	}
	q.In = "^" + regexp.QuoteMeta(address) + "$"
	found, err := c.searchText(q)
	if err != nil {
		return err
	}
	if len(found.Hidden) > 0 {
		c.PrintErrln("warning:", hiddenRecords(name))
	}
	if found.MoreMatches {
		c.PrintErrln("warning: older messages contain the text too; raise --limit, or add --until")
	}
	type hit struct {
		adminapi.MessageSummary
		Passage string `json:"passage"`
	}
	var rows []hit
	for _, step := range found.Steps {
		m := step.Message
		if !step.Left.IsZero() { // as a history lists it
			m.Queue, m.Position, m.Arrived = name, step.Stored.Position, step.Left
			m.From, m.Reason = address, step.State
		}
		rows = append(rows, hit{m, step.Passage})
	}
	columns.wide = append(columns.wide, adminapi.Key(&adminapi.FieldsOf[hit]().Passage))
	return c.table("messages", rows, columns)
}
