package cli

import (
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
)

// historyLines returns the lines of "queue info" that say how far back a history reaches, if there is one.
func historyLines(h *admin.QueueHistory) []string {
	switch {
	case h == nil:
		return nil
	case h.Records == 0:
		return []string{"history:\tno records"}
	}
	return []string{fmt.Sprintf("history:\t%s of %s, back to %s", counted(h.Records, "record"), counted(h.Bytes, "byte"),
		cell("oldest", h.Oldest.UTC().Format(time.RFC3339)))}
}

// warnIfKept tells an operator who removes messages from q, which may be nil, that they are not erased.
func (c *call) warnIfKept(q *admin.Queue) {
	if q == nil || q.History == nil || q.History.Name == q.Name || q.Depth+q.History.Records == 0 {
		return
	}
	c.PrintErrf("warning: the messages stay in %s, for whoever may browse %s now or later; "+
		"erase them there with msg rm or queue purge\n", quoteIfUnsafe(q.History.Name), quoteIfUnsafe(q.Name))
}

// checkHistoryIsNamed refuses to replace a policy that has the setting history by one that only omits it, because a
// script from before that setting would drop all records. A terminal gets the question of confirmPolicy instead.
func (c *call) checkHistoryIsNamed(path string, s admin.Settings) error {
	if s["history"] != nil || c.is("yes") || c.willConfirm() {
		return nil
	}
	var old admin.Policy
	_ = c.get(path, &old) // the policy may be new, and the change reports any other failure
	if kept := old.Settings["history"]; kept == nil || fmt.Sprint(kept) == "0" {
		return nil
	}
	return fmt.Errorf("this replaces the whole policy %s, and so may drop its history; "+
		"repeat its setting history, or add --yes", quoteIfUnsafe(old.Pattern))
}
