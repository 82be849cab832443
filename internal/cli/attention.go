package cli

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/attention"
)

// stoppedWork returns what needs attention, without the alarms. An older node reports nothing. Another error is only a
// warning, because the rest of a status is worth showing.
func (c *call) stoppedWork() []attention.Concern {
	f := adminapi.FieldsOf[attention.Concern]()
	all, err := list(c, adminapi.ListAttention(), adminapi.IsNot(&f.Reason, attention.ReasonAlarm))
	if err != nil && adminapi.StatusOf(err) != http.StatusNotFound {
		c.PrintErrln("warning: what needs attention is not checked:", err)
	}
	return all
}

// writeAttention prints the first few problems.
func (c *call) writeAttention(out io.Writer, all []attention.Concern, limit int) {
	if len(all) == 0 {
		return
	}
	for _, p := range all[:min(len(all), limit)] {
		c.writeWrapped(out, " ", strings.Split("needs attention: "+p.Text, " ")...)
		// There may be no queue to ask about, or the cause lies in none.
		elsewhere := []string{
			attention.ReasonSchedule, attention.ReasonBlocked, attention.ReasonRefused, attention.ReasonForgetting,
		}
		if slices.Contains(elsewhere, p.Reason) && len(p.Cures) > 0 {
			c.writeWrapped(out, " ", strings.Split("to do: "+p.Cures[0].Text, " ")...)
		}
	}
	if len(all) > limit {
		_, _ = fmt.Fprintf(out, "and %d more, which -o json lists\n", len(all)-limit)
	}
	_, _ = fmt.Fprintln(out, `"oncemq queue why NAME" and "oncemq topic why NAME" say what to do`)
}
