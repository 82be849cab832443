package trace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file arranges the steps of a chain as trees. A transaction can consume several messages, so one of them is
// chosen to carry what it sent.

// chainNode is a step with its place in a tree.
type chainNode struct {
	ChainStep
	found    *Step
	first    Origin
	parent   *chainNode
	children []*chainNode
	moved    bool // its stay in a later queue was found
}

// arrangeChain links the steps, adds their notes, and returns them in reading order. coverage is only read.
func arrangeChain(nodes []*chainNode, coverage *Chain) []ChainStep {
	anyLeft := slices.ContainsFunc(nodes, func(n *chainNode) bool { return !n.Left.IsZero() })
	slices.SortStableFunc(nodes, func(a, b *chainNode) int {
		if !anyLeft { // a plain list, in which each queue keeps its delivery order
			return cmp.Compare(a.Message.Queue, b.Message.Queue)
		}
		return cmp.Or(a.Message.Arrived.Compare(b.Message.Arrived), cmp.Compare(a.Message.Queue, b.Message.Queue),
			cmp.Compare(len(a.Message.Position), len(b.Message.Position)), cmp.Compare(a.Message.Position, b.Message.Position))
	})
	carriers := chooseCarriers(nodes)
	linkMoves(nodes)
	for _, n := range nodes {
		if sender := carriers[n.SentBy]; n.parent == nil && sender != nil && !sender.descendsFrom(n) {
			sender.adopt(n, ViaSent)
		}
	}
	linkCauses(nodes)
	for _, n := range nodes {
		n.explainTransactions(carriers, coverage)
		n.explainMove(coverage)
	}
	var steps, aside []*chainNode
	for _, n := range nodes {
		onlyInBatch := n.Match == "" && len(n.children) == 0 && n.Sent > 0 && carriers[n.Commit] != n
		passedOver := n.Match == "" && len(n.children) == 0 && slices.ContainsFunc(nodes, n.isPassedOverFor)
		switch sibling := slices.IndexFunc(nodes, n.sentWith); {
		case n.parent != nil || onlyInBatch || passedOver:
		case !n.found.Earlier && sibling >= 0:
			n.Origin = "sent by the same transaction as " + nodes[sibling].Message.Label()
			aside = n.appendTree(aside, 0)
		default:
			n.Relation = n.relationTo(steps)
			steps = n.appendTree(steps, 0)
		}
	}
	ordered := []ChainStep{}
	for _, n := range slices.Concat(steps, aside) {
		ordered = append(ordered, n.ChainStep)
	}
	return ordered
}

// relationTo returns the ChainStep.Relation of a root.
func (n *chainNode) relationTo(earlier []*chainNode) string {
	var mayBeCopy, isSecond bool
	for _, other := range earlier {
		switch a, b := &n.first, &other.first; {
		case a.MessageID != b.MessageID:
		case a.Is(*b):
			return RelationSame
		case a.Replay != b.Replay, a.Address != b.Address && (a.PassedOn || b.PassedOn):
			mayBeCopy = true
		default:
			isSecond = true
		}
	}
	if mayBeCopy && !isSecond {
		return RelationCopy
	}
	return ""
}

// isPassedOverFor reports whether n has the ID and the address of the cause of another, which has a better parent.
func (n *chainNode) isPassedOverFor(other *chainNode) bool {
	return other.Via == ViaOutbox && other.found.cause == n.found.asCause
}

// sentWith reports whether one transaction sent n and another message that led to a match.
func (n *chainNode) sentWith(other *chainNode) bool {
	return n.SentBy != "" && other.SentBy == n.SentBy && other.found.Earlier
}

// chooseCarriers returns, for each commit that sent messages, the one that it consumed which is closest to the ID.
func chooseCarriers(nodes []*chainNode) map[string]*chainNode {
	distance := func(n *chainNode) int {
		return slices.Index([]bool{n.Match != "", n.found.Later, n.found.Earlier, true}, true)
	}
	carriers := map[string]*chainNode{}
	for _, n := range nodes {
		if other := carriers[n.Commit]; n.Commit != "" && n.Sent > 0 && (other == nil || distance(n) < distance(other)) {
			carriers[n.Commit] = n
		}
	}
	return carriers
}

// linkMoves makes each moved message the child of its latest stay that was found.
func linkMoves(nodes []*chainNode) {
	for unseen := range forward.MaxDeaths {
		for _, n := range nodes {
			if n.parent != nil || unseen >= len(n.Message.Deaths) {
				continue
			}
			if at := slices.IndexFunc(nodes, func(earlier *chainNode) bool { return n.continues(earlier, unseen) }); at >= 0 {
				n.Unseen = unseen
				nodes[at].moved = true
				nodes[at].adopt(n, ViaMoved)
			}
		}
	}
}

// continues reports whether n is the message of an earlier step, with a number of stays between them. The entry that
// moves a message gives its record and its death the same time.
func (n *chainNode) continues(earlier *chainNode, unseen int) bool {
	deaths := n.Message.Deaths[len(n.Message.Deaths)-1-unseen:]
	from, _, _ := strings.Cut(deaths[0].Queue, "::")
	to := n.Message.Queue
	if unseen > 0 {
		to, _, _ = strings.Cut(deaths[1].Queue, "::")
	}
	if earlier.moved || earlier.Message.Queue != from || earlier.To != to || !earlier.Left.Equal(deaths[0].Time) {
		return false
	}
	return earlier.SentBy == n.SentBy && earlier.first.MessageID == n.first.MessageID && earlier.Replay == n.Replay &&
		!earlier.descendsFrom(n)
}

func (n *chainNode) descendsFrom(other *chainNode) bool {
	return n != nil && (n == other || n.parent.descendsFrom(other))
}

func (n *chainNode) adopt(child *chainNode, via string) {
	child.parent, child.Via = n, via
	n.children = append(n.children, child)
}

func (n *chainNode) appendTree(steps []*chainNode, depth int) []*chainNode {
	n.Depth = depth
	steps = append(steps, n)
	for _, child := range n.children {
		steps = child.appendTree(steps, depth+1)
	}
	return steps
}

func (n *chainNode) note(format string, args ...any) {
	n.Notes = append(n.Notes, fmt.Sprintf(format, args...))
}

// explainTransactions notes what is not shown of the transactions that sent and consumed the message.
func (n *chainNode) explainTransactions(carriers map[string]*chainNode, coverage *Chain) {
	why := "history is off or too short there, or that queue was not searched"
	if coverage.Truncated || coverage.Inconclusive {
		why = "the search has reached its limit, or history is off or too short there"
	}
	if len(coverage.Hidden) > 0 {
		why = "you may not read its record, " + why
	}
	if n.parent == nil && n.SentBy != "" && n.found.Earlier {
		n.Origin = "a transaction sent it, but what that consumed was not found: " + why
	} else if n.parent == nil && n.found.cause != "" && n.found.Earlier {
		n.Origin = "a handler of " + n.found.cause.address() + " sent it, but its cause was not found: " + why
	}
	switch carrier := carriers[n.Commit]; {
	case carrier == nil:
	case carrier != n:
		carrier.ConsumedWith = append(carrier.ConsumedWith, n.Message)
		n.note("the same transaction consumed %s, and is shown there", carrier.Message.Label())
	case !n.found.Later && len(n.children) == 0:
		n.note("trace this message to see what its transaction sent")
	case int(n.Sent) > n.countSent():
		n.Missing = int(n.Sent) - n.countSent()
		n.note("%d of %d not found: no queue took it, %s", n.Missing, n.Sent, why)
	}
}

// countSent counts the children that its transaction sent. All copies of a message count once.
func (n *chainNode) countSent() int {
	parts := map[uint32]bool{}
	for _, child := range n.children {
		if child.Via == ViaSent {
			parts[child.found.Record.Part] = true
		}
	}
	return len(parts)
}

// explainMove notes why the message was not found in the queue that it went to.
func (n *chainNode) explainMove(coverage *Chain) {
	switch {
	case n.To == "" || n.moved || !n.found.Later || coverage.Truncated || coverage.Inconclusive:
	case slices.Contains(coverage.Hidden, n.To):
		n.note("it is no longer in %s, some of whose records you may not read", n.To)
	case slices.Contains(coverage.HistoryOff, n.To):
		n.note("it is no longer in %s, where history is off", n.To)
	case slices.ContainsFunc(coverage.Reach, func(r HistoryReach) bool { return r.Queue == n.To }):
		n.note("it is no longer in %s, nor in its history", n.To)
	default:
		n.note("%s was not searched, or no longer exists", n.To)
	}
}
