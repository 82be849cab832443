package reference

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The model describes only the present feature level. For what an older level has stored, this test checks the rules
// that need no model: after finalize the counts agree with the content, the broker comes to rest and nothing leaks.
func TestCountsAgreeWithContentAfterFinalize(t *testing.T) {
	t.Parallel()
	first := startingSeed()
	for seed := first; seed < first+uint64(*seeds+3)/4; seed++ {
		history := generate(seed, *length)
		history[len(history)*2/3] = &op{kind: opFinalize}
		if fault, _ := runUpgrade(history); fault != "" {
			t.Fatalf("-model.seed=%d -model.seeds=1 -model.ops=%d\n%s", seed, *length, report(history, runUpgrade))
		}
	}
}

func runUpgrade(history []*op) (fault string, played int) {
	defer catch(&fault)
	b, finalized := newBroker(command.Level2), false
	for _, o := range history {
		played++
		switch o.kind {
		case opFinalize:
			finalized = b.result(&command.Finalize{Level: command.Level3}) == done
		case opWait:
			b.Now += int64(o.n)
		default:
			b.apply(o)
		}
		if !finalized { // level 2 has loops that never come to rest
			b.receive(b.Tick())
			continue
		}
		b.rest()
		if fault = b.miscount(); fault != "" {
			return fault, played
		}
	}
	if !finalized {
		return "", played
	}
	return b.finish(), played
}

// miscount returns "" if the numbers of each queue are those of the messages that it lists.
func (b *broker) miscount() string {
	for _, q := range b.Machine.Queues() {
		list, _, _, _, _ := b.Machine.Browse(nil, q.Name, 0, 0, command.MaxBrowsed, nil)
		counted := q
		counted.Depth, counted.InFlight, counted.Bytes = uint64(len(list)), 0, 0
		counted.Delayed = counted.Depth - uint64(len(b.browse(command.Browse{Queue: q.Name}).Messages))
		for _, x := range list {
			stored, err := b.Message(nil, q.Incarnation, x.Position)
			if err != nil {
				return err.Error()
			}
			if counted.Bytes += uint64(len(stored)); x.Held {
				counted.InFlight++
			}
		}
		if !q.Topic && counted != q {
			return fmt.Sprintf("reported %+v\ncounted  %+v", q, counted)
		}
	}
	return ""
}
