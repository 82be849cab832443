package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/admin/trace"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// story is the text of a chain. Each line has a time, the branches of the tree, and an event.
type story struct {
	strings.Builder
	timeWidth int
	// isSearch is set for matches, whose outboxes nobody has followed.
	isSearch bool
}

// relationLines introduces a further tree for the same message ID, by its ChainStep.Relation.
var relationLines = map[string]string{
	"":                 "another message with the same id:\n",
	trace.RelationSame: "the same message, or a copy of it:\n",
	trace.RelationCopy: "the same id; one of them came through a route, wildcard, bridge or replay:\n",
}

func chainText(steps []trace.ChainStep) string {
	s := story{timeWidth: len(time.DateTime)}
	if slices.ContainsFunc(steps, hasTime) {
		s.timeWidth = len(input.MomentText(time.Time{}))
	}
	for i, tree := range subtrees(steps) {
		root := &tree[0]
		if i > 0 && root.Match == trace.MessageID && steps[0].Match == trace.MessageID {
			s.WriteString(relationLines[root.Relation])
		} else if i > 0 {
			s.WriteString("\n")
		}
		// Scripts read the lines of a message that waits, so it gets no title.
		if root.Match != trace.MessageID || steps[0].Match != trace.MessageID || !root.Left.IsZero() {
			s.line(localTime(root.Message.Arrived), "", titleOf(root))
		}
		s.tell(tree, "")
	}
	return s.String()
}

// matchesText is chainText for the result of a search for text.
func matchesText(steps []trace.ChainStep) string {
	s := story{timeWidth: len(input.MomentText(time.Time{})), isSearch: true}
	for i := range steps {
		s.line(localTime(steps[i].Message.Arrived), "", titleOf(&steps[i]))
		body := strings.Join(strings.Fields(steps[i].Message.Body), " ")
		s.line("", "", "body: "+body)
		if steps[i].Match == trace.Property {
			s.line("", "", "properties: "+strings.TrimPrefix(fmt.Sprint(steps[i].Message.Properties), "map"))
		}
		if passage := steps[i].Passage; passage != "" && passage != body && steps[i].Match != trace.MessageID {
			s.line("", "", "match: "+passage)
		}
		s.tell(steps[i:i+1], "")
	}
	return s.String()
}

// hasTime is false for a message that has only waited. Its line stays as scripts know it.
func hasTime(step trace.ChainStep) bool {
	return step.Match != trace.MessageID || !step.Left.IsZero() || len(step.Message.Deaths) > 0
}

// subtrees splits steps before each one that is as deep as the first.
func subtrees(steps []trace.ChainStep) (trees [][]trace.ChainStep) {
	for len(steps) > 0 {
		end := 1
		for end < len(steps) && steps[end].Depth > steps[0].Depth {
			end++
		}
		trees, steps = append(trees, steps[:end]), steps[end:]
	}
	return trees
}

func (s *story) line(when, branches, event string) {
	fmt.Fprintf(s, "%-*s  %s%s\n", s.timeWidth, when, branches, quoteIfUnsafe(event))
}

// tell writes what happened to the first step of a tree, and then to the others.
func (s *story) tell(tree []trace.ChainStep, indent string) {
	step := &tree[0]
	if step.Origin != "" {
		s.line("", indent, "("+step.Origin+")")
	}
	s.tellDeaths(step, indent)
	if step.Left.IsZero() {
		s.line("now", indent, waitingText(step))
	} else {
		s.line(localTime(step.Left), indent, leavingText(step))
	}
	if step.Subscribers > 0 && len(step.Subscriptions) > 0 {
		s.line("", indent, "for "+firstOf(step.Subscriptions, step.Subscribers))
	}
	if why := obstacleText(step); why != "" {
		s.line("", indent, why)
	}
	if step.RoutedFrom != "" {
		s.line("", indent, "by a route from "+step.RoutedFrom)
	}
	if step.Replay != "" {
		s.line("", indent, "as a copy from the replay "+step.Replay)
	}
	children := subtrees(tree[1:])
	hasOutbox := slices.ContainsFunc(children, func(c []trace.ChainStep) bool { return c[0].Via == trace.ViaOutbox })
	if step.Commit != "" && step.Sent == 0 && s.isSearch {
		s.line("", indent, "in "+transactionName(step)+"; a trace of the message's ID shows what its handler sent")
	} else if step.Commit != "" && (step.Sent > 0 || !hasOutbox) {
		s.line("", indent, transactionText(step))
	}
	for _, note := range step.Notes {
		s.line("", indent, "("+note+")")
	}
	if hasOutbox {
		s.line("", indent, "its handler sent through an outbox:")
	}
	isMove := func(child []trace.ChainStep) bool { return child[0].Via == trace.ViaMoved }
	sent := slices.DeleteFunc(slices.Clone(children), isMove)
	for i, child := range sent {
		branch, below := "├─ ", "│  "
		if i == len(sent)-1 {
			branch, below = "└─ ", "   "
		}
		s.line("", indent+branch, titleOf(&child[0]))
		s.tell(child, indent+below)
	}
	if at := slices.IndexFunc(children, isMove); at >= 0 {
		s.tell(children[at], indent)
	}
}

// tellDeaths writes which queues a message has left before. Of its parent's queue, it writes only why.
func (s *story) tellDeaths(step *trace.ChainStep, indent string) {
	deaths := step.Message.Deaths
	if step.Via == trace.ViaMoved {
		told := len(deaths) - step.Unseen
		if last := deaths[told-1]; last.Reason == forward.ReasonMoved && last.Description != "" {
			s.line("", indent, last.Description)
		} else if last.Reason != forward.ReasonMoved && last.Reason != forward.ReasonExpired {
			s.line("", indent, strings.TrimSpace("cause: ("+last.Reason+") "+last.Description))
		}
		deaths = deaths[told:]
	}
	for _, d := range deaths {
		if d.Reason == forward.ReasonMoved && d.Description != "" { // it was put on hold, or corrected
			s.line(localTime(d.Time), indent, "in "+d.Queue+", "+d.Description)
			continue
		}
		fmt.Fprintf(s, "%-*s  %sleft %s\n", s.timeWidth, localTime(d.Time), indent,
			quoteIfUnsafe(strings.TrimSpace(d.Queue+" ("+d.Reason+") "+d.Description)))
	}
}

func titleOf(step *trace.ChainStep) string {
	title := step.Message.Label()
	if step.Match != "" && step.Match != trace.MessageID {
		title += " (found by its " + step.Match + ")"
	}
	return title
}

func waitingText(step *trace.ChainStep) string {
	m, verb := &step.Message, "waits in"
	if m.Held {
		verb = "is held by a consumer of"
	}
	return fmt.Sprintf("%s %s at position %s, delivery-count %d", verb, m.Queue, m.Position, m.Count)
}

// obstacleText says what keeps a message from its consumers, or returns "".
func obstacleText(step *trace.ChainStep) string {
	switch {
	case step.Prepared:
		return "a prepared transaction has received it, and is not decided yet; see oncemq tx ls"
	case step.State == trace.OnHold:
		return "it has failed, and is on hold until an operator retries it"
	case !step.Due.IsZero():
		return "delayed until " + localTime(step.Due)
	case step.Message.Delayed:
		return "delayed, so no consumer gets it yet"
	}
	return ""
}

func leavingText(step *trace.ChainStep) string {
	text := step.State + " from " + strings.Join(append([]string{step.Message.Queue}, step.Subscriptions...), "::")
	if step.To != "" {
		text += " to " + step.To
	}
	if step.User != "" {
		text += " by " + step.User
	}
	if step.Client != "" {
		text += " (client " + step.Client + ")"
	}
	if step.Attempts > 1 {
		text += fmt.Sprintf(", after %d attempts", step.Attempts)
	}
	if step.ClientName != "" {
		text += "; the program is " + step.ClientName
	}
	return text
}

func transactionName(step *trace.ChainStep) string {
	if step.Transaction == "" {
		return "a transaction"
	}
	return "transaction " + step.Transaction
}

func transactionText(step *trace.ChainStep) string {
	text := "in " + transactionName(step) + ", which "
	var others []string
	for i, m := range step.ConsumedWith {
		if i == 3 { // no count follows, because the list may be truncated
			others[i-1] += " and others"
			break
		}
		others = append(others, m.Label())
	}
	if len(others) > 0 {
		text += "also consumed " + strings.Join(others, ", ") + ", and "
	}
	switch step.Sent {
	case 0:
		return text + "sent nothing new" // a record does not count the sends that were skipped as duplicates
	case 1:
		return text + "sent 1 message"
	}
	return text + fmt.Sprintf("sent %d messages", step.Sent)
}

// coverageText has a line for each reason why a chain may be incomplete.
func coverageText(chain *trace.Chain) (text string) {
	var empty, reaching []string
	for _, r := range chain.Reach {
		if r.Since.IsZero() {
			empty = append(empty, r.Queue)
		} else {
			reaching = append(reaching, localTime(r.Since)+" in "+r.Queue)
		}
	}
	add := func(start string, items []string) {
		if len(items) > 0 {
			text += start + quoteIfUnsafe(firstOf(items, len(items))) + "\n"
		}
	}
	add("history is off in ", chain.HistoryOff)
	add("history is empty in ", empty)
	add("history reaches back to ", reaching)
	if !chain.Restored.IsZero() {
		text += "history lacks what happened between the backup and the restore at " + localTime(chain.Restored) + "\n"
	}
	if len(chain.Hidden) > 0 {
		text += hiddenRecords(chain.Hidden...) + "\n"
	}
	for _, send := range chain.Prepared {
		text += fmt.Sprintf("%s has sent a message with this ID to %s, where it arrives if that commits\n",
			strings.TrimSpace("a prepared transaction "+send.XID), quoteIfUnsafe(send.Queue))
	}
	if chain.Inconclusive {
		text += "warning: messages kept moving between queues, so some may be left out; try again\n"
	}
	if chain.Truncated {
		text += "warning: some messages are left out; raise --max-steps, or narrow the search with --in\n"
	}
	return text
}

// firstOf lists up to five items, and counts the rest of total.
func firstOf(items []string, total int) string {
	shown := items[:min(len(items), 5)]
	if total > len(shown) {
		return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), total-len(shown))
	}
	return strings.Join(shown, ", ")
}

// localTime returns "" for the zero time.
func localTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return input.MomentText(t)
}
