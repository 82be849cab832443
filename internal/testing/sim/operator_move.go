package sim

import (
	"strconv"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// moveOperator is an operator that closes other clients' connections, and moves messages back and forth between
// two queues. It acts on what any node shows, however stale, and repeats unanswered commands. The two queues
// together may never have more messages than it has sent, nor fewer than they had at an earlier index (K1, K3).
type moveOperator struct {
	operator
	sent  uint64
	seen  uint64 // the highest total that any node has shown
	index uint64 // the applied index at which it was shown
}

var movedQueues = [2]string{"moved.0", "moved.1"}

func (w *workload) startMoveOperator() {
	x := &moveOperator{operator: operator{w: w.cluster}}
	x.do(&command.QueueCreate{Name: movedQueues[0]}, func(command.Effect) {
		x.do(&command.QueueCreate{Name: movedQueues[1]}, func(command.Effect) { x.step() })
	})
}

func (x *moveOperator) do(c command.Command, then func(command.Effect)) {
	x.w.ops++
	x.ask(func() command.Command { return c }, then)
}

func (x *moveOperator) step() {
	w := x.w
	next := func(what string) func(command.Effect) {
		return func(e command.Effect) {
			if what != "" && e.Refusal == nil {
				w.count(what)
			}
			w.after(w.between(time.Millisecond, 400*time.Millisecond), x.step)
		}
	}
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch pick := w.rng.IntN(10); {
	case w.healed:
	case !n.up || n.epoch == 0:
		next("")(command.Effect{})
	case pick == 0 && len(n.step.Machine().Connections()) > 0:
		all := n.step.Machine().Connections()
		level, _ := n.step.Machine().Level()
		x.do(&command.ConnClose{Target: all[w.rng.IntN(len(all))].Conn, ByGateway: command.CloseByGateway.In(level)},
			next("operator closes a connection"))
	case pick < 4:
		x.sent++
		m := msgcodec.AppendApplicationProperties(nil,
			msgcodec.Map{{Key: "_AMQ_DUPL_ID", Value: strconv.FormatUint(x.sent, 10)}})
		x.do(&command.Publish{Address: movedQueues[0], Message: m}, next(""))
	default:
		x.check(n)
		list, incarnation, _, _, _ := n.step.Machine().Browse(nil, movedQueues[pick%2], 0, 0, 3, nil)
		move := &command.Move{From: movedQueues[pick%2], Incarnation: incarnation, To: movedQueues[1-pick%2]}
		for _, m := range list {
			move.Positions = append(move.Positions, m.Position)
		}
		x.do(move, next("operator moves messages"))
	}
}

func (x *moveOperator) check(n *node) {
	a, _ := n.step.Machine().Queue(movedQueues[0])
	b, _ := n.step.Machine().Queue(movedQueues[1])
	switch sum, index := a.Depth+b.Depth, n.step.Status().Applied; {
	case sum > x.sent:
		x.w.fail("K3", "n%d has %d of the operator's %d messages", n.id, sum, x.sent)
	case sum < x.seen && index >= x.index:
		x.w.fail("K1", "n%d has %d of the operator's messages; there were %d", n.id, sum, x.seen)
	case sum > x.seen:
		x.seen, x.index = sum, index
	}
}
