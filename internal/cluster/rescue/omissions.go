package rescue

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/offline"
)

// Describe says which state c is, and lists what an export of it cannot carry over to a new cluster. Each line of the
// text ends with a newline.
func (d *Dir) Describe(c *Copy) (string, error) {
	var text strings.Builder
	term, _ := d.log.Term(d.log.Last()) // an intact log knows it
	fmt.Fprintf(&text, "%s as of entry %d; its log ends with term %d, entry %d\n",
		d.in.Path, c.Applied, term, d.log.Last())
	if d.in.Identity.Loss != 0 {
		text.WriteString("warning: this node has found its data corrupt, or different from the others'\n")
	}
	later, err := d.laterEntries(c.Applied + 1)
	if err != nil {
		return "", err
	}
	text.WriteString("not carried over:\n")
	for _, item := range append([]string{later}, c.omissions()...) {
		fmt.Fprintf(&text, "  - %s\n", item)
	}
	return text.String(), nil
}

func (d *Dir) laterEntries(first uint64) (string, error) {
	if first > d.log.Last() {
		return "later entries that other nodes may have; no entry of this log fails", nil
	}
	kinds := map[string]int{}
	for e, err := range d.entries(first, d.log.Last()) {
		if err != nil {
			return "", err
		}
		for _, c := range offline.Commands(e) {
			kinds[c.Header().Kind.Name()]++
		}
	}
	return fmt.Sprintf("the failing entry %d and %d later entries (%s); "+
		"no client got an answer from them if every node stopped there", first, d.log.Last()-first, tally(kinds)), nil
}

// omissions lists the parts of the state that have no export format.
func (c *Copy) omissions() (list []string) {
	addf := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	for _, b := range c.Branches() {
		if b.Outcome == command.TxPrepared {
			addf("the prepared transaction %q of user %q, as if it were rolled back (sends: %s; acknowledgements: %s)",
				b.XID, b.Principal, tally(b.Sends), tally(b.Holds))
		}
	}
	addf("the outcomes of transactions, in %d sessions", c.Sessions())
	var ids uint64
	for _, q := range c.Queues() {
		remembered, _ := c.Duplicates(q.Name)
		ids += remembered.IDs
	}
	addf("%d remembered duplicate IDs", ids)
	if n := len(c.Bridges(c.Clocks().Wall)) + len(c.BridgeClaims()); n > 0 {
		addf("what bridges have moved, so the messages that were on their way may arrive twice")
	}
	addf("passwords, API tokens, histories, replays, temporary addresses and subscriptions that are not durable")
	return list
}

// tally lists counts by name.
func tally(counts map[string]int) string {
	var items []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		items = append(items, fmt.Sprintf("%d %s", counts[name], name))
	}
	if len(items) == 0 {
		return "none"
	}
	return strings.Join(items, ", ")
}
