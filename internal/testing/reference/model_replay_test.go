package reference

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file models a replay of the messages that a queue's consumers have accepted, other than earlier copies.

const opReplay opKind = "replay"

// withReplays adds replays to a run with history. op.n numbers them.
func withReplays(seed uint64, ops []*op) (all []*op) {
	random := rand.New(rand.NewPCG(seed, 8))
	for i, o := range ops {
		all = append(all, o)
		if random.IntN(12) == 0 {
			to := []string{"q.a", "q.a", "q.b", "other"}[random.IntN(4)]
			all = append(all, &op{kind: opReplay, name: "q.a", to: to, n: i + 1})
		}
	}
	return all
}

// original is a message as it was when it was consumed.
type original struct {
	entry
	born int // that of its queue
}

func (m *model) replay(o *op) string {
	to := m.queue(o.to)
	if to == nil {
		return skipped
	}
	for _, old := range slices.SortedFunc(slices.Values(m.originals[o.name]), func(a, b original) int {
		return cmp.Or(a.born-b.born, b.priority-a.priority, a.position-b.position)
	}) {
		e := m.copyOf(&old.entry, o)
		if slices.ContainsFunc(m.rivals(to, e), func(x *entry) bool { return x.replay != o.n }) {
			m.note("replay: a newer value")
			continue
		}
		if m.full(o.to, e) || m.wouldEvict(o.to, e) {
			m.note("replay: full")
			break
		}
		m.note("replay: sent")
		m.enter(to, e)
	}
	return done
}

func (m *model) copyOf(old *entry, o *op) *entry {
	marked := *old.message
	head := msgcodec.SplitHead(marked.encode())
	marked.size += len(forward.Copy{Replay: fmt.Sprint(o.n)}.Head(&head)) - head.Size
	marked.replay = o.n
	e := &entry{
		message: &marked, via: old.via, reason: old.reason, left: old.left, firstPlace: old.firstPlace,
		firstBorn: old.firstBorn, run: old.run,
	}
	if o.to != o.name {
		e.via = append(slices.Clip(e.via), o.name)
	}
	if old.expires != 0 {
		e.expires = m.now + e.ttl
	}
	return e
}

func (m *model) wouldEvict(name string, e *entry) bool {
	messages, bytes := m.load(name)
	maxMessages, maxBytes := m.number(name, "max-messages"), m.number(name, "max-bytes")
	return (m.whenFull(name) == "ring" || m.whenFull(name) == "dead-letter") &&
		(maxMessages != 0 && messages >= maxMessages || maxBytes != 0 && bytes+e.size > maxBytes)
}

// replay proposes each step twice, as two operators would.
func (b *broker) replay(o *op) string {
	h := b.Machine.History(o.name)
	r := command.Replay{Source: o.name, Name: fmt.Sprint(o.n), History: h.Incarnation, End: h.Next, To: o.to}
	if b.result(&command.ReplayBegin{Replay: r, Latest: ^uint64(0)}) != done {
		return skipped
	}
	replays := b.Machine.Replays(o.name)
	selection := state.ReplaySelection{ReplayInfo: replays[len(replays)-1]}
	found, next, err := b.Machine.ReplayCandidates(&selection, nil, 0, r.End)
	if err != nil || next != r.End {
		panic(fmt.Sprint("the history was read up to ", next, ": ", err))
	}
	slices.SortFunc(found, func(x, y state.ReplayCandidate) int { return x.Origin.Compare(y.Origin) })
	step := &command.ReplayStep{Source: o.name, ID: selection.ID}
	for _, c := range found {
		if c.Reason == forward.Consumed && !c.IsCopy {
			step.Positions = append(step.Positions, c.Position)
		}
	}
	return b.result(step, step)
}
