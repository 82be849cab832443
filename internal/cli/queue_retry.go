package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// retryCommand returns the verb retry of queue or topic, according to kind.
func retryCommand(kind string) *cobra.Command {
	c := onCluster("retry "+strings.ToUpper(kind),
		"Retry the messages that wait for their next attempt or are on hold now\n"+
			`"oncemq `+kind+` why" lists them. It needs feature level 9. For dead letters, use "oncemq dlq retry".`,
		func(c *call) error { return retryNow(c, kind) })
	c.Flags().String("id", "", `only the message with this `+"`ID`"+`, from "`+kind+` why"`)
	c.Flags().String("group", "", "only the messages of the group with this `ID`")
	c.Flags().Bool("dead-letter", false, "with --id, make the message a dead letter instead, so that its group goes on")
	c.Flags().String("body", "", "with --id, first replace the body of the message on hold with this `FILE`"+orStdin)
	return c
}

const orStdin = `; "-" is standard input`

// correction returns the contents of the file in --body, or nil without that flag.
func (c *call) correction() (body []byte, err error) {
	if !c.Flags().Changed("body") {
		return nil, nil
	}
	err = fromFile(c.Command, c.text("body"), func(r io.Reader) (err error) {
		if body, err = input.Bytes(r, adminapi.MaxCorrection); err == nil && len(body) == 0 {
			err = errors.New("the new body is empty")
		}
		return err
	})
	return body, err
}

func retryNow(c *call, kind string) (err error) {
	body := adminapi.RetryNow{ID: c.text("id"), Group: c.text("group"), DeadLetter: c.is("dead-letter")}
	if c.Flags().Changed("group") && (body.Group == "" || c.Flags().Changed("id")) {
		return fmt.Errorf("%w: name either one group with --group, or one message with --id", config.ErrUsage)
	}
	if body.ID == "" && (body.DeadLetter || c.Flags().Changed("id") || c.Flags().Changed("body")) {
		return fmt.Errorf("%w: name one message with --id; oncemq %s why lists them", config.ErrUsage, kind)
	}
	if body.Body, err = c.correction(); err != nil {
		return err
	}
	var total adminapi.RetriedNow
	for {
		done, err := ask(c, adminapi.RetryMessages(c.args[0], body).With(adminapi.OfKind(kind)))
		if err != nil {
			return err
		}
		total.Messages += done.Messages
		if body.After = done.Next; body.After == "" {
			break
		}
	}
	if total.Messages == 0 && strings.HasPrefix(c.args[0], "DLQ.") {
		c.PrintErrln("hint: to move dead letters back to their queue, use oncemq dlq retry")
	}
	if total.Messages == 0 && body.Group != "" {
		c.PrintErrf("hint: no message of group %q waits for a retry; oncemq %s why lists those that do\n", body.Group, kind)
	}
	if body.DeadLetter {
		return c.printResult(total, "message %s of %s %s is a dead letter", body.ID, kind, c.args[0])
	}
	if body.Body != nil {
		return c.printResult(total, "corrected message %s of %s %s, and retrying it now", body.ID, kind, c.args[0])
	}
	return c.printResult(total, "retrying %s of %s %s now", input.Counted(total.Messages, "message"), kind, c.args[0])
}

// writeRetries prints the failing messages, if there are any.
func writeRetries(c *call, out io.Writer, kind string, e *adminapi.Explanation) error {
	if len(e.Retries) == 0 {
		return nil
	}
	f := adminapi.FieldsOf[adminapi.WaitingRetry]()
	columns := columnsOf(&f.ID, &f.Group, &f.Age, &f.Attempts, &f.Failures, &f.NextAttempt, &f.State, &f.LastError).
		andWide(&f.HoldsGroup)
	if kind == adminapi.KindTopic {
		columns.usual = slices.Insert(columns.usual, 1, adminapi.Key(&f.Subscription))
	}
	fmt.Fprintf(out, "\nwaiting for a retry (%d of %d):\n", len(e.Retries), e.Failing)
	rows := viaJSON[[]object](e.Retries)
	for i, r := range e.Retries {
		if r.State == adminapi.RetryOnHold {
			delete(rows[i], adminapi.Key(&f.NextAttempt)) // it has none
		}
	}
	if err := c.writeTable(out, rows, columns); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out)
	return err
}
