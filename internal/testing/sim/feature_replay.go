package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// The replayLetters are sent to replaySource in their order, and leave it in a random one. Two operators then
// run the same replay to replayTarget, which nobody reads. They act on what any node shows, however stale, and repeat
// unanswered commands. The target must always have the first letters, once and in order, and at the end all (K17).
const (
	replaySource  = "replay-source"
	replayTarget  = "replay-target"
	replayLetters = "abcdefghijklmnop"
)

// replayOperator is one of those operators.
type replayOperator struct{ operator }

func (w *workload) startReplay() {
	setup := []command.Command{&command.QueueCreate{Name: replayTarget}, &command.QueueCreate{Name: replaySource}}
	for _, letter := range replayLetters {
		head := msgcodec.AppendApplicationProperties(nil, msgcodec.Map{{Key: "_AMQ_DUPL_ID", Value: string(letter)}})
		m := msgcodec.AppendAMQPValue(head, string(letter))
		setup = append(setup, &command.Publish{Address: replaySource, Message: m})
	}
	(&replayOperator{operator{w: w.cluster}}).prepare(setup)
}

// prepare sends the commands in order, and then starts both operators. It gives up if the cluster has no room.
func (x *replayOperator) prepare(setup []command.Command) {
	if len(setup) == 0 {
		x.step()
		(&replayOperator{operator{w: x.w}}).step()
		return
	}
	x.ask(func() command.Command { return setup[0] }, func(e command.Effect) {
		if e.Refusal == nil && !x.w.healed {
			x.prepare(setup[1:])
		}
	})
}

func (x *replayOperator) step() {
	w := x.w
	if w.healed {
		return
	}
	var c command.Command
	if n := w.nodes[w.rng.IntN(len(w.nodes))]; n.up && n.epoch != 0 {
		w.checkReplay(n)
		c = x.nextCommand(n.step.Machine())
	}
	later := func() { w.after(w.between(time.Millisecond, w.knobs.length/6), x.step) }
	if c == nil {
		later()
		return
	}
	w.ops++
	x.ask(func() command.Command { return c }, func(command.Effect) { later() })
}

// nextCommand returns what is to do according to one node, or nil.
func (x *replayOperator) nextCommand(m *state.Machine) command.Command {
	source, _ := m.Queue(replaySource)
	history, replays := m.History(replaySource), m.Replays(replaySource)
	switch {
	case source.Depth > 0:
		consume := &command.Move{From: replaySource, Incarnation: source.Incarnation, Consumes: true}
		for _, i := range x.w.rng.Perm(len(replayLetters)) {
			consume.Positions = append(consume.Positions, uint64(i+1))
		}
		return consume
	case history.Records == 0:
		return nil
	case len(replays) == 0:
		return &command.ReplayBegin{Replay: command.Replay{
			Source: replaySource, Name: "again", To: replayTarget, History: history.Incarnation, End: history.Next,
			Reasons: 1 << forward.Consumed,
		}}
	case replays[0].Complete:
		return nil
	}
	r := replays[0]
	found, _, err := m.ReplayCandidates(&state.ReplaySelection{ReplayInfo: r}, nil, 0, r.End)
	if err != nil {
		return nil // the node stops for its disk's error
	}
	found = slices.DeleteFunc(found, func(c state.ReplayCandidate) bool { return c.Origin.Compare(r.Last) <= 0 })
	slices.SortFunc(found, func(a, b state.ReplayCandidate) int { return a.Origin.Compare(b.Origin) })
	step := &command.ReplayStep{Source: replaySource, ID: r.ID}
	for _, c := range found[:min(len(found), 1+x.w.rng.IntN(4))] {
		step.Positions = append(step.Positions, c.Position)
	}
	return step
}

// checkReplay compares the copies that a node has with the progress of the replay.
func (w *cluster) checkReplay(n *node) {
	m := n.step.Machine()
	replays := m.Replays(replaySource)
	list, incarnation, _, unread, _ := m.Browse(nil, replayTarget, 0, 0, command.MaxBrowsed, nil)
	if len(replays) == 0 || unread {
		return
	}
	var got []byte
	for _, x := range list {
		stored, err := n.step.Message(nil, incarnation, x.Position)
		if err != nil {
			return // a disk may fail now, and checkRecords reads the same bodies at the end
		}
		got = append(got, stored[len(stored)-1])
	}
	r, whole := replays[0], m.History(replaySource).CompleteSince == 0
	switch {
	case len(replays) > 1, r.Sent != uint64(len(got)), !slices.IsSorted(got),
		len(slices.Compact(slices.Clone(got))) < len(got),
		whole && string(got) != replayLetters[:len(got)], whole && r.Complete && len(got) < len(replayLetters):
		w.fail("K17", "n%d has the copies %q of the replays %+v", n.id, got, replays)
	case whole && r.Complete:
		w.count("replay: complete")
	}
}
