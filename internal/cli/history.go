package cli

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/input"
)

// historyLines returns the lines of "queue info" that say how far back a history reaches, if there is one.
func historyLines(h *adminapi.QueueHistory) []string {
	if h == nil {
		return nil
	}
	line := "history:\tno records"
	if h.Records > 0 {
		line = fmt.Sprintf("history:\t%s of %s, back to %s", input.Counted(h.Records, "record"),
			input.Counted(h.Bytes, "byte"), cell("", h.Oldest.UTC().Format(time.RFC3339)))
	}
	if h.CompleteSince.IsZero() {
		return []string{line + "; complete"}
	}
	return []string{line + "; complete since " + cell(completeSinceKey, h.CompleteSince.UTC().Format(time.RFC3339Nano))}
}

// warnIfKept tells an operator who removes messages from q, which may be nil, that they are not erased.
func (c *call) warnIfKept(q *adminapi.Queue) {
	if q == nil || q.History == nil || q.History.Name == q.Name || q.Depth+q.History.Records == 0 {
		return
	}
	c.PrintErrf("warning: the messages stay in %s, within its limits, for those who may browse %s; "+
		"erase them there with msg rm or queue purge\n", quoteIfUnsafe(q.History.Name), quoteIfUnsafe(q.Name))
}

// hiddenRecords says why a user has not seen all records of some histories, and what would help.
func hiddenRecords(names ...string) string {
	return "you may not read some records of " + quoteIfUnsafe(firstOf(names, len(names))) +
		": other users' subscriptions need the permission browse on $history.TOPIC, " +
		"and a deleted queue or topic needs an administrator"
}
