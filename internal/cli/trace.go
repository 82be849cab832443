package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/config"
)

func traceCommand() *cobra.Command {
	c := onCluster("trace [MESSAGE-ID]", `Tell what happened to a message, and what came of it
MESSAGE-ID may also be a duplicate ID or a correlation ID. The command searches the queues and
topics that you may browse. Where the policy "history" is set, it also finds messages that have
left, and follows the transactions that sent and consumed them. It fails if it finds nothing.
If you know no ID, --text lists the messages that contain a text, the newest first.`, traceMessage)
	c.Flags().String("text", "", aboutText)
	c.Flags().String("since", "", "with --text, only messages that arrived or left at or after `TIME`")
	c.Flags().String("until", "", "with --text, only messages that arrived before `TIME`")
	c.Flags().String("in", "", "search only queues that match `REGEXP`")
	c.Flags().Uint("max-steps", adminapi.DefaultChainSteps,
		"show at most `N` messages, and a tenth of that for each side of a transaction")
	return c
}

// traced is the result of the command. Messages lists those with the message ID that have not left their queues.
type traced struct {
	Messages []adminapi.MessageSummary `json:"messages"`
	trace.Chain
}

func traceMessage(c *call) error {
	q := adminapi.ChainQuery{In: c.text("in"), MaxSteps: c.number("max-steps")}
	if q.MaxSteps < 1 || q.MaxSteps > adminapi.MaxChainSteps {
		return config.Fault("max-steps", c.text("max-steps"), "out of range", fmt.Sprint("1 to ", adminapi.MaxChainSteps))
	}
	switch byText := c.Flags().Changed("text"); {
	case byText == (len(c.args) == 1):
		return fmt.Errorf("%w: want oncemq trace MESSAGE-ID, or oncemq trace --text TEXT", config.ErrUsage)
	case byText:
		return traceText(c, q)
	case c.text("since")+c.text("until") != "":
		return fmt.Errorf("%w: --since and --until need --text", config.ErrUsage)
	}
	q.ID = c.args[0]
	result, err := c.search(q)
	for _, skipped := range result.NotSearched {
		c.PrintErrln("not searched:", skipped.Error)
	}
	if err != nil {
		return err
	}
	if len(result.Steps) == 0 {
		c.PrintErr(coverageText(&result.Chain))
		if len(result.Prepared) > 0 {
			return fmt.Errorf("no queue has a message %q, but a prepared transaction has; see oncemq tx ls", q.ID)
		}
		if result.Inconclusive || result.Truncated {
			return fmt.Errorf("the search could not tell whether there is a message %q", q.ID)
		}
		return fmt.Errorf("no queue has a message %q: it was consumed, expired or removed and is in no history "+
			"that you may read, its transaction isn't committed, or it never arrived; "+
			"to search properties and bodies, use --text", q.ID)
	}
	return show(c.Command, result, func(out io.Writer) error {
		_, err := io.WriteString(out, chainText(result.Steps))
		c.PrintErr(coverageText(&result.Chain))
		return err
	})
}

// chain asks a node for the chain, and shows its progress.
func (c *call) chain(q adminapi.ChainQuery) (trace.Chain, error) {
	var searched, total atomic.Uint64
	defer redraw(c.Command, func(since time.Duration) string {
		if n, of := searched.Load(), total.Load(); of != 0 {
			return fmt.Sprintf("%s %d of %d messages", bar(n, of), n, of)
		}
		return fmt.Sprintf("searching, %v", since.Round(time.Second))
	})()
	return c.api.Chain(c.Context(), q, func(n, of uint64) {
		searched.Store(n)
		total.Store(of)
	})
}

func (c *call) search(q adminapi.ChainQuery) (traced, error) {
	chain, err := c.chain(q)
	// A user who may browse nothing learns from the scan which queues it would need.
	if adminapi.StatusOf(err) == http.StatusForbidden || q.ID == "" {
		return c.scanWaiting(q)
	}
	result := traced{Messages: []adminapi.MessageSummary{}, Chain: chain}
	for _, step := range chain.Steps {
		if step.Match == trace.MessageID && step.Left.IsZero() {
			result.Messages = append(result.Messages, step.Message)
		}
	}
	slices.SortStableFunc(result.Messages,
		func(a, b adminapi.MessageSummary) int { return cmp.Compare(a.Queue, b.Queue) })
	// Scripts rely on all messages being listed.
	if format := c.text("output"); chain.MoreMatches && (format == "json" || format == "yaml") {
		all, err := c.scanWaiting(q)
		result.Messages = all.Messages
		return result, err
	}
	return result, err
}

// scanWaiting browses each queue for the message ID.
func (c *call) scanWaiting(q adminapi.ChainQuery) (traced, error) {
	found, err := diagnose.Service{}.Trace(c.Context(), c.api, q.ID, q.In, adminapi.Scan{})
	result := traced{found.Messages, trace.Chain{NotSearched: found.NotSearched}}
	for _, m := range found.Messages {
		result.Steps = append(result.Steps, trace.ChainStep{Match: trace.MessageID, Message: m, State: m.State()})
	}
	return result, err
}
